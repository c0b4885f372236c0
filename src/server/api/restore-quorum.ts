// Keeps the writes of a restored cluster as durable as those of any other. The node that restored the backup begins
// as the only voter, so Raft alone would commit a write on one disk. Until the voters' quorum is a majority of the
// members that the cluster file listed, that node refuses writes unless such a majority replicates its log, and
// withholds each response until they hold the entry. Commits are not held back, because the others join through them.

import { KvorumError } from '../../base/errors.js';
import type { LogIndex } from '../../raft/types.js';
import type { ReplicaContext } from '../replica/context.js';

/** The Raft core reports no acknowledgement that commits nothing, so held responses poll its progress. */
const pollMs = 2;

export class RestoreQuorum {
  private readonly context: ReplicaContext;
  /** In the order of the log. The limits on pending writes bound it. */
  private readonly heldResponses: { readonly index: LogIndex; respond(): void }[] = [];
  private isPolling = false;

  constructor(context: ReplicaContext) {
    this.context = context;
  }

  /** Whether the responses to an entry that is applied now must go through `hold`. */
  get holdsResponses(): boolean {
    return this.copiesMin > 1 || this.heldResponses.length > 0;
  }

  /** Returns the error for a write that too few members would receive. */
  checkWrite(): KvorumError | undefined {
    const { copiesMin } = this;
    if (copiesMin === 1) return undefined;
    const { env, config } = this.context;
    const copies = this.countCopies(1, env.clock.nowMs() - config.raft.electionTimeoutMsMax);
    if (copies >= copiesMin) return undefined;
    return new KvorumError(
      'UNAVAILABLE',
      `the restored cluster accepts writes once ${copiesMin} members have its data, and it has ${copies}: start the other nodes of the cluster file with empty data directories, or restore again with a file that lists fewer members`,
    );
  }

  hold(index: LogIndex, respond: () => void): void {
    this.heldResponses.push({ index, respond });
    this.releaseResponses();
  }

  /** Call it once per heartbeat interval too, because polling pauses while too few members respond. */
  releaseResponses(): void {
    const { heldResponses } = this;
    while (heldResponses[0] !== undefined && this.countCopies(heldResponses[0].index) >= this.copiesMin)
      heldResponses.shift()?.respond();
    if (heldResponses.length === 0 || this.isPolling || this.checkWrite() !== undefined) return;
    this.isPolling = true;
    this.context.env.timers.set(pollMs, () => {
      this.isPolling = false;
      this.releaseResponses();
    });
  }

  /** Call it when the pending writes are failed. */
  dropResponses(): void {
    this.heldResponses.length = 0;
  }

  private get copiesMin(): number {
    return this.context.membership().copiesMin ?? 1;
  }

  /** This node, and the peers that have acknowledged the entry and have responded since `sinceMs`. */
  private countCopies(index: LogIndex, sinceMs = -Infinity): number {
    const peers = this.context.raft.progress();
    return 1 + peers.filter(({ matchIndex, lastContactMs }) => matchIndex >= index && lastContactMs >= sinceMs).length;
  }
}
