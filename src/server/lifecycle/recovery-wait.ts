// Runs the wait between detecting corruption and repairing it: logs what is corrupt and which members are
// awaited, then starts the repair. The rule is in recovery-rule.ts and the repair in repair.ts. WAL recovery at
// startup is unrelated (storage/wal/recovery.ts).

import type { NodeId, EventReporter, Timers } from '../../base/env.js';
import type { Term } from '../../raft/types.js';
import type { Corruption } from '../../storage/data-dir/corruption-marker.js';
import type { NodeEvent } from '../events.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { RecoveryRule, type MemberReport } from './recovery-rule.js';

export interface RecoveryWaitOptions {
  readonly nodeId: NodeId;
  readonly view: Pick<ClusterView, 'voterSets'>;
  readonly corruption: Corruption;
  /** The store is intact, so only newer entries are needed from peers. */
  readonly hasStore: boolean;
  readonly report: EventReporter<NodeEvent>;
  readonly timers: Timers;
  /** Repeats the handshakes, because peers may have added members or removed a missing one since. */
  repeatHandshakes(): void;
  /** Called once, when all required members have responded. */
  rebuildStorage(floor: Term): void;
}

const reportIntervalMs = 5_000;

export class RecoveryWait {
  private readonly options: RecoveryWaitOptions;
  private readonly rule: RecoveryRule;
  private isFinished = false;

  constructor(options: RecoveryWaitOptions) {
    this.options = options;
    const { nodeId, view, corruption, hasStore, report } = options;
    this.rule = new RecoveryRule({ nodeId, voterSets: () => view.voterSets });
    const { missingMembers } = this.rule;
    report({ kind: 'damageFound', damage: corruption, keepsStore: hasStore, missing: missingMembers });
    this.reportWaiting();
  }

  /** Called when another member has authenticated or has reported a different membership. */
  recordReport(peer: MemberReport): void {
    if (this.isFinished) return;
    const step = this.rule.recordReport(peer);
    if (step.kind === 'wait') return;
    this.isFinished = true;
    const { termFloor } = step;
    const { corruption, report, rebuildStorage } = this.options;
    report({ kind: 'repairBegins', what: corruption.what, term: termFloor });
    rebuildStorage(termFloor);
  }

  private reportWaiting(): void {
    this.options.timers.set(reportIntervalMs, () => {
      if (this.isFinished) return;
      const { missingMembers, corruptMembers } = this.rule;
      const { report, repeatHandshakes } = this.options;
      if (missingMembers.length > 0) report({ kind: 'repairWaits', missing: missingMembers, damaged: corruptMembers });
      else report({ kind: 'repairImpossible', damaged: corruptMembers });
      this.reportWaiting();
      repeatHandshakes();
    });
  }
}
