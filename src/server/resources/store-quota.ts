// Enforces `store.quotaBytes` on the leader, and warns on every node before the quota is reached. The quota
// limits the size of the live keys and values, not of history or files, which shrink only long after a delete
// and differ between nodes. The size is not replicated state: each replica measures it once and then updates
// it with each write.

import type { Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientCommand } from '../../kv/commands.js';
import { operationRules } from '../../kv/operations/index.js';
import type { Pace, StateMachine } from '../../kv/state-machine.js';
import type { QuotaUsage } from '../../wire/clients/status.js';
import type { NodeConfig } from '../config/node-config.js';
import type { ServerEnv } from '../events.js';

export interface StoreQuotaContext {
  readonly env: Pick<ServerEnv, 'timers' | 'report'>;
  readonly config: { readonly store: Pick<NodeConfig['store'], 'quotaBytes' | 'quotaWarningPercent'> };
  readonly stateMachine: Pick<StateMachine, 'dataBytes' | 'measureData'>;
  fail(error: Error): void;
}

export type QuotaLevel = 'normal' | 'warning' | 'exceeded';

const eventKinds = {
  normal: 'storeQuotaCleared',
  warning: 'storeQuotaWarning',
  exceeded: 'storeQuotaExceeded',
} as const;

/** The pause between two slices of the measurement. A slice takes about as long as this pause. */
const pauseMs: Millis = 1;

export function quotaLevelOf(usage: QuotaUsage | undefined): QuotaLevel {
  if (usage === undefined || usage.dataBytes < usage.warningBytes) return 'normal';
  return usage.dataBytes < usage.quotaBytes ? 'warning' : 'exceeded';
}

export class StoreQuota {
  private readonly context: StoreQuotaContext;
  private reportedLevel: QuotaLevel = 'normal';
  private isMeasuring = false;
  private isHalted = false;

  constructor(context: StoreQuotaContext) {
    this.context = context;
  }

  /** `undefined` if there is no quota, or the data has not been measured yet. */
  get usage(): QuotaUsage | undefined {
    const { quotaBytes, quotaWarningPercent } = this.context.config.store;
    const { dataBytes } = this.context.stateMachine;
    if (quotaBytes === 0 || dataBytes === undefined) return undefined;
    return { dataBytes, quotaBytes, warningBytes: Math.ceil((quotaBytes / 100) * quotaWarningPercent) };
  }

  /** Why writes that add data are rejected while this node leads; `undefined` when they are not. */
  get shortage(): string | undefined {
    const { usage } = this;
    if (usage === undefined || quotaLevelOf(usage) !== 'exceeded') return undefined;
    return `the store quota is reached: keys and values take ${usage.dataBytes} bytes, and store.quotaBytes is ${usage.quotaBytes}`;
  }

  /** Measures the data if that is still needed, and reports a change of level. Called once per heartbeat. */
  check(): void {
    const { config, stateMachine, env } = this.context;
    if (config.store.quotaBytes > 0 && stateMachine.dataBytes === undefined) this.measure();
    const { usage } = this;
    const level = quotaLevelOf(usage);
    if (usage === undefined || level === this.reportedLevel) return;
    this.reportedLevel = level;
    env.report({ kind: eventKinds[level], dataBytes: usage.dataBytes, quotaBytes: usage.quotaBytes });
  }

  /** Returns `NO_SPACE` if the write must be rejected; otherwise `undefined`. */
  checkWrite({ operation }: ClientCommand): KvorumError | undefined {
    const { shortage } = this;
    if (shortage === undefined || !operationRules[operation.kind].growsStore(operation)) return undefined;
    return new KvorumError('NO_SPACE', `${shortage}; delete keys, or raise the quota`);
  }

  halt(): void {
    this.isHalted = true;
  }

  private measure(): void {
    if (this.isMeasuring) return;
    this.isMeasuring = true;
    const { env, stateMachine } = this.context;
    const pace: Pace = (proceed) =>
      void env.timers.set(pauseMs, () =>
        proceed(this.isHalted ? new KvorumError('ABORTED', 'the replica has stopped') : undefined),
      );
    stateMachine.measureData(pace, (error) => {
      // After any other error, such as a compaction during the scan, the next check starts again.
      this.isMeasuring = false;
      if (!this.isHalted && KvorumError.is(error, 'CORRUPT')) this.context.fail(error);
    });
  }
}
