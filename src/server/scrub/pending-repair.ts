// Holds the corruption that a scrub has found until the cluster can spare the node, and then stops the node for
// its repair (stop-rule.ts). No corruption marker is written before that, since a restart would act on it.

import type { Millis, NodeId, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import type { KvorumError } from '../../base/errors.js';
import type { NodeHealth } from '../../wire/clients/status.js';
import type { NodeEvent } from '../events.js';
import { nextCorruptionStep, type CorruptNode } from './stop-rule.js';

const checkIntervalMs: Millis = 1_000;
/** A node that can still serve gives up leadership this rarely, in case the other one is corrupt too. */
const checksPerStepDown = 60;
/** The delay between two corrupt nodes that wait for the same member. The second then finds the first gone. */
const staggerChecksPerNode = 3;

export interface PendingRepairOptions {
  readonly nodeId: NodeId;
  readonly timers: Pick<Timers, 'set' | 'clear'>;
  readonly report: EventReporter<NodeEvent>;
  /** Changes when the store and the log are replaced. */
  generation(): number;
  members(): NodeHealth['members'];
  /** Asks the member now, because a link to a hung member stays open for seconds. Never rejects. */
  isReady(nodeId: NodeId): Promise<boolean>;
  stopServingClients(): void;
  /** Transfers leadership, if this node has it. Returns whether it had. */
  stepDown(): boolean;
  fail(error: KvorumError): void;
}

interface DetectedCorruption {
  readonly error: KvorumError;
  readonly corruptPart: CorruptNode['corruptPart'];
  readonly generation: number;
  /** Consecutive checks that allowed a stop; `undefined` until a check has forbidden it. */
  safeToStopCheckCount: number | undefined;
  checksUntilStepDown: number;
}

export class PendingRepair {
  private readonly options: PendingRepairOptions;
  private finding: DetectedCorruption | undefined;
  private timer: TimerHandle | undefined;

  constructor(options: PendingRepairOptions) {
    this.options = options;
  }

  get isPending(): boolean {
    return this.finding !== undefined;
  }

  /** For the status; empty if no repair is pending. */
  get warning(): string {
    if (this.finding === undefined) return '';
    return `a scrub found corruption, and the repair waits until all other voters respond and can form a quorum without this node: ${this.finding.error.message}`;
  }

  onCorruptionFound(error: KvorumError): void {
    const corruptPart = error.details['store'] === undefined ? 'log' : 'store';
    if (this.finding?.corruptPart === 'store' || this.finding?.corruptPart === corruptPart) return;
    this.stop();
    const generation = this.options.generation();
    this.finding = { error, corruptPart, generation, safeToStopCheckCount: undefined, checksUntilStepDown: 0 };
    if (corruptPart === 'store') this.options.stopServingClients();
    void this.check(this.finding);
  }

  /**
   * A later scrub found nothing, so the corrupt entry was compacted away. A store stays suspect, because its
   * compaction can give a corrupt key a fresh checksum.
   */
  onCleanScrub(): void {
    if (this.finding?.corruptPart === 'log') this.stop();
  }

  stop(): void {
    this.finding = undefined;
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
  }

  private async check(finding: DetectedCorruption): Promise<void> {
    const { nodeId, timers, report, generation, members, isReady, fail } = this.options;
    const ids = members().map((member) => member.nodeId);
    const readiness = await Promise.all(ids.map(async (id) => id !== nodeId && (await isReady(id))));
    if (this.finding !== finding) return;
    if (generation() !== finding.generation) return this.stop();
    const readyIds = ids.filter((_, i) => readiness[i]);
    if (nextCorruptionStep({ nodeId, corruptPart: finding.corruptPart, members: members(), readyIds }) === 'stop') {
      const checksNeeded = staggerChecksPerNode * ids.sort().indexOf(nodeId);
      if (finding.safeToStopCheckCount === undefined || finding.safeToStopCheckCount++ >= checksNeeded)
        return fail(finding.error);
    } else {
      if (finding.safeToStopCheckCount === undefined) report({ kind: 'repairPostponed', what: finding.corruptPart });
      finding.safeToStopCheckCount = 0;
    }
    this.avoidLeading(finding);
    this.timer = timers.set(checkIntervalMs, () => void this.check(finding));
  }

  /** A leader would read the corrupt data for a returning or joining member, and stop. */
  private avoidLeading(finding: DetectedCorruption): void {
    if (finding.checksUntilStepDown-- > 0 || !this.options.stepDown()) return;
    finding.checksUntilStepDown = finding.corruptPart === 'log' ? checksPerStepDown : 0;
  }
}
