// Enforces `store.quotaBytes` on the leader, and warns on every node before the quota is reached. The quota
// limits the size of the live keys and values, not of history or files, which shrink only long after a delete
// and differ between nodes. The size is not replicated state: each replica tracks and saves it
// (kv/data-size.ts).

import type { Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientCommand, PutOperation, TransactionOperation } from '../../kv/commands.js';
import { estimateGrowth, dataGrowthBytesMax, type CurrentKeyReader } from '../../kv/growth.js';
import { operationRules } from '../../kv/operations/index.js';
import type { Throttle, StateMachine } from '../../kv/state-machine.js';
import type { QuotaUsage } from '../../wire/clients/status.js';
import type { NodeConfig } from '../config/node-config.js';
import type { ServerEnv } from '../events.js';
import { classifyWrite, reserveBytes, reserveBytesFor } from './quota-reserve.js';

export interface StoreQuotaContext {
  readonly env: Pick<ServerEnv, 'timers' | 'report'>;
  readonly config: { readonly store: Pick<NodeConfig['store'], 'quotaBytes' | 'quotaWarningPercent'> };
  readonly stateMachine: CurrentKeyReader &
    Pick<StateMachine, 'appliedTerm' | 'dataBytes' | 'sizeEstimate' | 'measureDataSize' | 'leaseCount'>;
  fail(error: Error): void;
}

export type QuotaLevel = 'normal' | 'warning' | 'exceeded';

const eventKindByLevel = {
  normal: 'storeQuotaCleared',
  warning: 'storeQuotaWarning',
  exceeded: 'storeQuotaExceeded',
} as const;

/** The pause between two slices of the measurement. A slice takes about as long as this pause. */
const measurePauseMs: Millis = 1;
/**
 * How many leases of each kind a full store may gain. Workers and lock holders need an ordinary lease each, and a write
 * that adds no data may need a TTL lease.
 */
const overQuotaLeasesMax = 1_024;

export function quotaLevel(usage: QuotaUsage | undefined): QuotaLevel {
  if (usage === undefined || usage.dataBytes < usage.warningBytes) return 'normal';
  return usage.dataBytes < usage.quotaBytes ? 'warning' : 'exceeded';
}

function describeShortage(dataBytes: number, quotaBytes: number): string {
  return `the store quota is reached: keys and values take ${dataBytes} bytes, and store.quotaBytes is ${quotaBytes}`;
}

export class StoreQuota {
  private readonly context: StoreQuotaContext;
  private readonly onMeasured: () => void;
  /**
   * The reserve lies above this size. It is the quota, unless the data exceeded quota and reserve when the
   * term began, as after the quota was lowered. It then follows the data down to the quota.
   */
  private baselineDataBytes: number | undefined;
  /** The number of leases when the store was last below its quota, or when the term began. */
  private readonly baselineLeaseCounts = { ordinary: 0, ttl: 0 };
  /** The term of both bases. An earlier leader may have had a higher quota, so each term sets them anew. */
  private baselineTerm: number | undefined;
  private reportedLevel: QuotaLevel = 'normal';
  private isMeasuring = false;
  private isHalted = false;

  /** `onMeasured` is called when a scan has found the size, which should then be saved. */
  constructor(context: StoreQuotaContext, onMeasured: () => void) {
    this.context = context;
    this.onMeasured = onMeasured;
  }

  /** `undefined` if there is no quota, or the data has not been measured yet. */
  get usage(): QuotaUsage | undefined {
    const { quotaBytes, quotaWarningPercent } = this.context.config.store;
    const { dataBytes } = this.context.stateMachine;
    if (quotaBytes === 0 || dataBytes === undefined) return undefined;
    return { dataBytes, quotaBytes, warningBytes: Math.ceil((quotaBytes / 100) * quotaWarningPercent) };
  }

  /** Why writes that add data are rejected while this node leads; `undefined` when they are not. */
  get shortageMessage(): string | undefined {
    const { usage } = this;
    if (usage === undefined || quotaLevel(usage) !== 'exceeded') return undefined;
    return describeShortage(usage.dataBytes, usage.quotaBytes);
  }

  /** Measures the data if that is still needed, and reports a change of level. Called at the start and once per heartbeat. */
  check(): void {
    const { config, stateMachine, env } = this.context;
    if (config.store.quotaBytes > 0 && stateMachine.dataBytes === undefined) this.measureDataSize();
    const { usage } = this;
    const level = quotaLevel(usage);
    if (usage !== undefined) this.updateBaseline(usage);
    if (usage === undefined || level === this.reportedLevel) return;
    this.reportedLevel = level;
    env.report({ kind: eventKindByLevel[level], dataBytes: usage.dataBytes, quotaBytes: usage.quotaBytes });
  }

  /** The most that the write can add. It counts as pending from its admission until it is applied. */
  growthBytesMax({ operation }: ClientCommand): number {
    return this.context.config.store.quotaBytes === 0 ? 0 : dataGrowthBytesMax(operation);
  }

  /**
   * Returns `NO_SPACE` if the write must be rejected, a retryable error if that is not known yet, and otherwise
   * `undefined`. `pendingBytes` is the most that the writes before it can still add.
   */
  checkWrite({ operation }: ClientCommand, pendingBytes: number): KvorumError | undefined {
    const { config, stateMachine } = this.context;
    if (config.store.quotaBytes === 0 || !operationRules[operation.kind].growsStore(operation)) return undefined;
    const { usage } = this;
    if (operation.kind === 'put' || operation.kind === 'transaction') {
      return usage === undefined
        ? this.checkWriteWhileMeasuring(operation, pendingBytes)
        : this.checkGrowth(operation, pendingBytes, usage);
    }
    if (usage === undefined) return undefined;
    this.updateBaseline(usage);
    const kind = operation.kind === 'grantLease' && operation.holdsTtlKeys === true ? 'ttl' : 'ordinary';
    const hasLeases = stateMachine.leaseCount(kind) < this.baselineLeaseCounts[kind] + overQuotaLeasesMax;
    return hasLeases
      ? undefined
      : this.noSpaceError(`, and the ${overQuotaLeasesMax} leases of its reserve are in use`);
  }

  halt(): void {
    this.isHalted = true;
  }

  private checkGrowth(
    operation: PutOperation | TransactionOperation,
    pendingBytes: number,
    usage: QuotaUsage,
  ): KvorumError | undefined {
    const { dataBytes, quotaBytes } = usage;
    const baseBytes = this.updateBaseline(usage);
    // The bound holds whatever the pending writes do, so only the bound may admit a write beside them.
    const boundBytes = dataBytes + pendingBytes + dataGrowthBytesMax(operation);
    const isBelow = dataBytes < quotaBytes;
    if (isBelow && boundBytes <= quotaBytes + reserveBytesFor('ordinary', quotaBytes)) return undefined;
    const growth = estimateGrowth(operation, this.context.stateMachine);
    const kind = classifyWrite(growth);
    if (kind === 'ordinary' && !isBelow) return this.noSpaceError('');
    const limitBytes = baseBytes + reserveBytesFor(kind, quotaBytes);
    if (boundBytes <= limitBytes) return undefined;
    if (growth.worstCaseBytes > Math.max(0, limitBytes - dataBytes)) {
      return this.noSpaceError(`, and a write of ${growth.worstCaseBytes} more bytes does not fit in its reserve`);
    }
    // The estimate counts the keys that the write replaces, and a pending write may count the same keys.
    if (pendingBytes === 0) return undefined;
    return new KvorumError('OVERLOADED', 'the pending writes may exceed store.quotaBytes; send fewer at a time');
  }

  /** Until the scan has ended, the data may grow by an ordinary write's share of the reserve. */
  private checkWriteWhileMeasuring(
    operation: PutOperation | TransactionOperation,
    pendingBytes: number,
  ): KvorumError | undefined {
    const { config, stateMachine } = this.context;
    const { quotaBytes } = config.store;
    const { staleSavedSizeBytes, growthBytes } = stateMachine.sizeEstimate;
    const fits = growthBytes + pendingBytes + dataGrowthBytesMax(operation) <= reserveBytesFor('ordinary', quotaBytes);
    if (fits && staleSavedSizeBytes + growthBytes < quotaBytes) return undefined;
    if (pendingBytes === 0 && estimateGrowth(operation, stateMachine).worstCaseBytes <= 0) return undefined;
    return new KvorumError('UNAVAILABLE', 'the leader is measuring its data for store.quotaBytes; retry');
  }

  private updateBaseline({ dataBytes, quotaBytes }: QuotaUsage): number {
    const { stateMachine } = this.context;
    const isNewTerm = this.baselineTerm !== stateMachine.appliedTerm;
    this.baselineTerm = stateMachine.appliedTerm;
    if (isNewTerm) this.baselineDataBytes = undefined;
    if (isNewTerm || dataBytes < quotaBytes) {
      this.baselineLeaseCounts.ordinary = stateMachine.leaseCount('ordinary');
      this.baselineLeaseCounts.ttl = stateMachine.leaseCount('ttl');
    }
    this.baselineDataBytes ??= dataBytes > quotaBytes + reserveBytes(quotaBytes) ? dataBytes : quotaBytes;
    this.baselineDataBytes = Math.max(quotaBytes, Math.min(this.baselineDataBytes, dataBytes));
    return this.baselineDataBytes;
  }

  private noSpaceError(detail: string): KvorumError {
    const { config, stateMachine } = this.context;
    const reason = describeShortage(stateMachine.dataBytes ?? 0, config.store.quotaBytes);
    return new KvorumError('NO_SPACE', `${reason}${detail}; delete keys, or raise the quota`);
  }

  private measureDataSize(): void {
    if (this.isMeasuring) return;
    this.isMeasuring = true;
    const { env, stateMachine } = this.context;
    const throttle: Throttle = (proceed) =>
      void env.timers.set(measurePauseMs, () =>
        proceed(this.isHalted ? new KvorumError('ABORTED', 'the replica has stopped') : undefined),
      );
    stateMachine.measureDataSize(throttle, (error) => {
      // After any other error, such as a compaction during the scan, the next check starts again.
      this.isMeasuring = false;
      if (this.isHalted) return;
      if (error === undefined) this.onMeasured();
      else if (KvorumError.is(error, 'CORRUPT')) this.context.fail(error);
    });
  }
}
