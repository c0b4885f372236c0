// Attributes requests to users and addresses. A request is counted where it enters the cluster, so a relayed one
// counts once. Unless a measurement runs or the users' metrics are on, only grants and renewals of leases are noted.

import type { Clock } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { principalToUserName } from '../../kv/access/model.js';
import type { ClientOperation } from '../../kv/commands.js';
import type { CallerFigure, CallerUsage } from '../../wire/clients/inspection.js';
import type { ClientFrame } from '../../wire/clients/requests.js';
import { decodeClientCommand, peekCommand } from '../../wire/commands/command-codec.js';
import { isLeaseOperation } from '../../wire/commands/cost.js';
import type { Principal } from '../api/caller.js';
import type { ResponseObserver, UsageRecorder } from '../api/usage-recorder.js';
import { LeaseRenewals } from './lease-renewals.js';
import { isFailedCompare, isRefusal, listKeyUses, requestBytes, responseBytes, type KeyUse } from './request-usage.js';
import { createCallerRow, type UsageSource, type UsageWindow } from './window.js';

/** The users that get their own series in the metrics. Later ones share `otherUsersLabel`. */
export const labelledUsersMax = 200;
/** No user's name has parentheses. */
const otherUsersLabel = '(other)';

/** The keys of a request in one measurement. */
interface KeySample {
  readonly window: UsageWindow;
  readonly uses: readonly KeyUse[];
  readonly weight: number;
}

/** The user's name or, for an identity that is no user, its URI. */
export function usageName(principalName: string): string {
  return principalToUserName(principalName) ?? principalName;
}

export class UsageMeter implements UsageRecorder {
  readonly renewals = new LeaseRenewals();
  private readonly clock: Clock;
  private windows: readonly UsageWindow[] = [];
  /** The counters since the start, by label; `undefined` unless the users' metrics are on. */
  private readonly totalsByLabel: Map<string, ReturnType<typeof createCallerRow>> | undefined;

  constructor(clock: Clock, keepsTotals = false) {
    this.clock = clock;
    this.totalsByLabel = keepsTotals ? new Map() : undefined;
  }

  /** The counters of each user since the start; `undefined` unless the users' metrics are on. */
  get totals(): Iterable<CallerUsage> | undefined {
    return this.totalsByLabel?.values();
  }

  /** The label under which the metrics show the user. */
  labelFor(user: string): string {
    return this.totalsFor(user)?.user ?? otherUsersLabel;
  }

  startCounting(window: UsageWindow): void {
    this.windows = [...this.windows, window];
  }

  stopCounting(window: UsageWindow): void {
    this.windows = this.windows.filter((other) => other !== window);
  }

  onRequest(principal: Principal, address: string, frame: ClientFrame): ResponseObserver | undefined {
    const isLeaseWrite = frame.kind === 'write' && isLeaseOperation(peekCommand(frame.command).kind);
    const observeRenewal = isLeaseWrite ? this.observeRenewal(address, frame.command) : undefined;
    if (!this.isCounting || frame.kind === 'inspect') return observeRenewal;
    const source = { user: usageName(principal.name), address };
    this.add(source, frame.kind === 'write' ? 'writes' : 'reads', 1);
    const receivedBytes = requestBytes(frame);
    if (receivedBytes > 0) this.add(source, 'bytes', receivedBytes);
    const samples = this.sampleKeys(source, frame);
    return (response) => {
      observeRenewal?.(response);
      const sentBytes = responseBytes(response);
      if (sentBytes > 0) this.add(source, 'bytes', sentBytes);
      if (response.kind === 'error' && isRefusal(response.code)) this.add(source, 'refusals', 1);
      if (!isFailedCompare(response)) return;
      this.add(source, 'failedCompares', 1);
      for (const { window, uses, weight } of samples ?? []) {
        for (const { target, how } of uses)
          if (how === 'compare') window.addToKey(source, target, 'failedCompares', weight);
      }
    };
  }

  /** Counts a call of the HTTP or etcd API that has ended without a request. */
  onLocalCall(principal: Principal, address: string, isWrite: boolean, isRefused: boolean): void {
    if (!this.isCounting) return;
    const source = { user: usageName(principal.name), address };
    this.add(source, isWrite ? 'writes' : 'reads', 1);
    if (isRefused) this.add(source, 'refusals', 1);
  }

  onFailure(principal: Principal, address: string, code: string): void {
    if (this.isCounting && isRefusal(code)) this.add({ user: usageName(principal.name), address }, 'refusals', 1);
  }

  onStreamed(principal: Principal, address: string, bytes: number): void {
    if (this.isCounting) this.add({ user: usageName(principal.name), address }, 'bytes', bytes);
  }

  private get isCounting(): boolean {
    return this.windows.length > 0 || this.totalsByLabel !== undefined;
  }

  private add(source: UsageSource, figure: CallerFigure, amount: number): void {
    for (const window of this.windows) window.add(source, figure, amount);
    const totals = this.totalsFor(source.user);
    if (totals !== undefined) totals[figure] += amount;
  }

  private totalsFor(user: string): ReturnType<typeof createCallerRow> | undefined {
    const { totalsByLabel } = this;
    if (totalsByLabel === undefined) return undefined;
    const label = totalsByLabel.has(user) || totalsByLabel.size < labelledUsersMax ? user : otherUsersLabel;
    const totals = totalsByLabel.get(label) ?? createCallerRow(label, '');
    totalsByLabel.set(label, totals);
    return totals;
  }

  private sampleKeys(source: UsageSource, frame: ClientFrame): KeySample[] | undefined {
    let samples: KeySample[] | undefined;
    for (const window of this.windows) {
      const weight = window.drawSampleWeight(source);
      if (weight === 0) continue;
      const uses = samples?.[0]?.uses ?? listKeyUses(frame);
      window.addSample(source, uses, weight);
      (samples ??= []).push({ window, uses, weight });
    }
    return samples;
  }

  /** Only a write that succeeded is noted, so that no user can put its address on the lease of another. */
  private observeRenewal(address: string, command: Uint8Array): ResponseObserver | undefined {
    const operation = address === '' ? undefined : tryDecodeOperation(command);
    if (operation?.kind !== 'keepLeases' && operation?.kind !== 'grantLease') return undefined;
    const isGrant = operation.kind === 'grantLease';
    const leaseIds = isGrant ? [operation.leaseId] : operation.leaseIds;
    return (response) => {
      if (response.kind !== 'written' || response.code !== 'OK') return;
      // Without the state of each lease, only the count shows that none was refused.
      if (!isGrant && response.leases === undefined && response.count !== leaseIds.length) return;
      const renewal = { address, atMs: this.clock.nowMs() };
      for (const [at, leaseId] of leaseIds.entries()) {
        if ((response.leases?.[at]?.state ?? 'alive') === 'alive') this.renewals.record(leaseId, renewal);
      }
    };
  }
}

function tryDecodeOperation(command: Uint8Array): ClientOperation | undefined {
  try {
    return decodeClientCommand(command).operation;
  } catch (error) {
    if (KvorumError.is(error)) return undefined;
    throw error;
  }
}
