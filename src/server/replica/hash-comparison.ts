// Detects state divergence by comparing state hashes. The leader opens a comparison round at its applied
// index every second, as long as entries are applied or a response is missing. Once a member has applied that
// index, it sends its hash for the index to all other members, so each compares the hashes itself and trusts
// no other member's verdict. The hash is a chain: once different, it stays different.
//
// A member that differs from an agreeing majority of voters stops, after transferring leadership if it leads.
// Without such a majority no member stops. Any difference raises an alarm until all agree at that index or a
// later one.
//
// Hashes are compared only for the same format level and entry term. A member with a different entry at the
// index has a different history rather than a wrong state. The Raft core detects that (raft/divergence.ts),
// and such data must not be replaced, since it may be the only copy. The comparison restarts when a member
// switches stores. All side effects go through `host`.

import type { Millis, NodeId } from '../../base/env.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { StateHashFrame } from '../../wire/peers/frames.js';
import type { HashDifference } from '../events.js';

export interface HashComparisonHost {
  readonly nodeId: NodeId;
  /** The voters of the current configuration. */
  voterIds(): readonly NodeId[];
  nowMs(): Millis;
  isLeader(): boolean;
  appliedIndex(): LogIndex;
  formatLevel(): number;
  /** `undefined` if the index is not applied yet or its hash is no longer kept. */
  stateHashAt(index: LogIndex): string | undefined;
  /** `undefined` if the entry is no longer in the log. */
  termAt(index: LogIndex): Term | undefined;
  send(peer: NodeId, frame: StateHashFrame): void;
  /** Called each time a difference is seen at a new index. */
  onDifference(difference: HashDifference): void;
  /** All voters agree again. */
  onAgreement(index: LogIndex): void;
  /** Called once, when this member differs from an agreeing majority. */
  onDiverged(difference: HashDifference): void;
}

const roundIntervalMs = 1_000;
/**
 * The limit on open rounds. One round opens per second, so this is also how many seconds a member may lag and
 * still be compared. A round stays open until a newer one completes.
 */
const roundsMax = 64;

/** The reports for one index, by member. */
type ReportsByMember = Map<NodeId, StateReport>;
type StateReport = Pick<StateHashFrame, 'hash' | 'term' | 'formatLevel'>;

export class HashComparison {
  private readonly host: HashComparisonHost;
  private readonly reportsByIndex = new Map<LogIndex, ReportsByMember>();
  /** Open rounds for which this member has not sent its hash yet. Almost always empty. */
  private unreportedIndexes: LogIndex[] = [];
  private lastRoundIndex = 0;
  private lastRoundStartMs = -Infinity;
  private currentDifference: HashDifference | undefined;
  private isStopped = false;

  constructor(host: HashComparisonHost) {
    this.host = host;
  }

  /** The newest unresolved difference. */
  get difference(): HashDifference | undefined {
    return this.currentDifference;
  }

  /** On the leader, opens or repeats a round when one is due. Call it periodically. */
  tick(): void {
    const { host } = this;
    if (this.isStopped || !host.isLeader() || host.nowMs() - this.lastRoundStartMs < roundIntervalMs) return;
    const index = host.appliedIndex();
    const isComplete = (this.reportsByIndex.get(this.lastRoundIndex)?.size ?? 0) >= host.voterIds().length;
    if (index === this.lastRoundIndex && isComplete) return;
    this.lastRoundStartMs = host.nowMs();
    this.lastRoundIndex = index;
    this.recordLocalHash(index);
    this.broadcast(index, true);
    this.compare(index);
  }

  /** Discards the peer's earlier reports, since it may have restarted with a different store. */
  onPeerUp(peer: NodeId): void {
    for (const round of this.reportsByIndex.values()) round.delete(peer);
  }

  receive(peer: NodeId, { index, hash, term, formatLevel, asks }: StateHashFrame): void {
    if (this.isStopped || !this.host.voterIds().includes(peer)) return;
    const isKnown = this.reportsByIndex.get(index)?.has(this.host.nodeId) === true;
    this.recordReport(index, peer, { hash, term, formatLevel });
    this.compare(index);
    if (this.isStopped || !this.reportsByIndex.has(index)) return;
    if (isKnown && asks) this.sendTo(peer, index, false);
    if (isKnown) return;
    if (!this.unreportedIndexes.includes(index)) this.unreportedIndexes.push(index);
    this.onIndexApplied(this.host.appliedIndex());
  }

  /** Called when everything through `index` is applied. Cheap when no round is waiting. */
  onIndexApplied(index: LogIndex): void {
    if (this.unreportedIndexes.length === 0 || this.isStopped) return;
    const due = this.unreportedIndexes.filter((open) => open <= index);
    if (due.length === 0) return;
    this.unreportedIndexes = this.unreportedIndexes.filter((open) => open > index);
    for (const open of due) {
      if (!this.recordLocalHash(open)) continue;
      // Broadcast before comparing: if this member stops as a result, the others know why.
      this.broadcast(open, false);
      this.compare(open);
    }
  }

  private broadcast(index: LogIndex, wantsReply: boolean): void {
    for (const peer of this.host.voterIds()) if (peer !== this.host.nodeId) this.sendTo(peer, index, wantsReply);
  }

  private sendTo(peer: NodeId, index: LogIndex, asks: boolean): void {
    const own = this.reportsByIndex.get(index)?.get(this.host.nodeId);
    if (own !== undefined) this.host.send(peer, { kind: 'stateHash', index, ...own, asks });
  }

  /** Returns false if the hash or term at `index` is no longer known. */
  private recordLocalHash(index: LogIndex): boolean {
    const { host } = this;
    const hash = host.stateHashAt(index);
    const term = host.termAt(index);
    if (hash === undefined || term === undefined) return false;
    this.recordReport(index, host.nodeId, { hash, term, formatLevel: host.formatLevel() });
    return true;
  }

  private recordReport(index: LogIndex, node: NodeId, report: StateReport): void {
    let round = this.reportsByIndex.get(index);
    if (round === undefined) {
      if (this.reportsByIndex.size >= roundsMax) this.dropOldestRound();
      round = new Map();
      this.reportsByIndex.set(index, round);
    }
    round.set(node, report);
  }

  private dropOldestRound(): void {
    const oldest = Math.min(...this.reportsByIndex.keys());
    this.reportsByIndex.delete(oldest);
    this.unreportedIndexes = this.unreportedIndexes.filter((open) => open !== oldest);
  }

  private compare(index: LogIndex): void {
    const { host } = this;
    const round = this.reportsByIndex.get(index);
    const own = round?.get(host.nodeId);
    if (round === undefined || own === undefined) return;
    const reports = [...round].filter(([, { term, formatLevel }]) => {
      return term === own.term && formatLevel === own.formatLevel;
    });
    const hashes = reports.map(([node, { hash }]) => [node, hash] as const);
    const first = hashes[0]?.[1];
    if (hashes.every(([, hash]) => hash === first)) {
      if (hashes.length === host.voterIds().length) this.recordAgreement(index);
      return;
    }
    const difference = { index, hashes };
    if ((this.currentDifference?.index ?? 0) < index) host.onDifference(difference);
    this.currentDifference = difference;
    const majority = hashes.find(([, hash]) => {
      return hashes.filter(([, other]) => other === hash).length > host.voterIds().length / 2;
    });
    if (majority === undefined || own.hash === majority[1]) return;
    this.isStopped = true;
    host.onDiverged(difference);
  }

  /** Drops all earlier rounds and clears the alarm. */
  private recordAgreement(index: LogIndex): void {
    for (const older of [...this.reportsByIndex.keys()]) if (older < index) this.reportsByIndex.delete(older);
    this.unreportedIndexes = this.unreportedIndexes.filter((open) => open >= index);
    if (this.currentDifference === undefined || this.currentDifference.index > index) return;
    this.currentDifference = undefined;
    this.host.onAgreement(index);
  }
}
