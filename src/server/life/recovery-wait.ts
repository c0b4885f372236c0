// Runs the wait between detecting corruption and repairing it: logs what is corrupt and which members are
// awaited, then starts the repair. The rule is in recovering.ts and the repair in rebuild.ts. WAL recovery at
// startup is unrelated (storage/wal/recovery.ts).

import type { NodeId, Report, Timers } from '../../base/env.js';
import type { Term } from '../../raft/types.js';
import type { Damage } from '../../storage/folder/damage.js';
import type { NodeEvent } from '../events.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { RecoveryRule, type HeardMember } from './recovering.js';

export interface RecoveryWaitOptions {
  readonly nodeId: NodeId;
  readonly view: Pick<ClusterView, 'voters'>;
  readonly damage: Damage;
  /** The store is intact, so only newer entries are needed from peers. */
  readonly hasStore: boolean;
  readonly report: Report<NodeEvent>;
  readonly timers: Timers;
  /** Repeats the handshakes, because peers may have added members or removed a missing one since. */
  askAgain(): void;
  /** Called once, when all required members have responded. */
  rebuild(floor: Term): void;
}

const waitingReportMs = 5_000;

export class RecoveryWait {
  private readonly options: RecoveryWaitOptions;
  private readonly recovering: RecoveryRule;
  private isOver = false;

  constructor(options: RecoveryWaitOptions) {
    this.options = options;
    const { nodeId, view, damage, hasStore, report } = options;
    this.recovering = new RecoveryRule({ nodeId, voters: () => view.voters });
    const { missing } = this.recovering;
    report({ kind: 'damageFound', damage, keepsStore: hasStore, missing });
    this.reportWaiting();
  }

  /** Called when another member has authenticated or has reported a different membership. */
  heard(peer: HeardMember): void {
    if (this.isOver) return;
    const step = this.recovering.heard(peer);
    if (step.kind === 'wait') return;
    this.isOver = true;
    const { floor } = step;
    const { damage, report, rebuild } = this.options;
    report({ kind: 'repairBegins', what: damage.what, term: floor });
    rebuild(floor);
  }

  private reportWaiting(): void {
    this.options.timers.set(waitingReportMs, () => {
      if (this.isOver) return;
      const { missing, damaged } = this.recovering;
      const { report, askAgain } = this.options;
      if (missing.length > 0) report({ kind: 'repairWaits', missing, damaged });
      else report({ kind: 'repairImpossible', damaged });
      this.reportWaiting();
      askAgain();
    });
  }
}
