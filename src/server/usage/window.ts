// The usage of one node during one measurement: the figures of users and addresses, and a sample of the keys.

import {
  callerWeight,
  inspectionLimits,
  keyWeight,
  type CallerFigure,
  type CallerUsage,
  type KeyFigure,
  type KeyUsage,
  type NodeUsage,
} from '../../wire/clients/inspection.js';
import type { KeyUse } from './request-usage.js';
import { TopTable } from './top-table.js';

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

/** A user at one address. */
export interface UsageSource {
  readonly user: string;
  readonly address: string;
}

interface KeyRow extends Record<KeyFigure, number> {
  readonly target: KeyUse['target'];
  readonly sources: { readonly source: UsageSource; count: number }[];
}

const keysTrackedMax = 512;
const sourcesPerKeyMax = 16;

export class UsageWindow {
  private readonly users = new TopTable<Mutable<CallerUsage>>(inspectionLimits.callerRowsMax, callerWeight);
  private readonly addresses = new TopTable<Mutable<CallerUsage>>(inspectionLimits.callerRowsMax, callerWeight);
  private readonly keys = new TopTable<KeyRow>(keysTrackedMax, keyWeight);

  add(source: UsageSource, figure: CallerFigure, amount: number): void {
    this.addToUser(source.user, figure, amount);
    this.addToAddress(source, figure, amount);
  }

  addToUser(user: string, figure: CallerFigure, amount: number): void {
    const row = this.users.get(user) ?? this.users.add(user, createCallerRow(user, ''));
    row[figure] += amount;
  }

  addToAddress({ user, address }: UsageSource, figure: CallerFigure, amount: number): void {
    const id = `${address} ${user}`;
    const row = this.addresses.get(id) ?? this.addresses.add(id, createCallerRow(user, address));
    row[figure] += amount;
  }

  addToKey(source: UsageSource, target: KeyUse['target'], figure: KeyFigure, amount: number): void {
    const id =
      typeof target === 'string' ? `key ${target}` : `${target.start.length} ${target.start}${target.end ?? ''}`;
    const row = this.keys.get(id) ?? this.keys.add(id, { target, reads: 0, writes: 0, failedCompares: 0, sources: [] });
    row[figure] += amount;
    countSource(row, source, amount);
  }

  summarize(): Omit<NodeUsage, 'elapsedMs' | 'isAccessEnabled'> {
    const { callerRowsMax, keyRowsMax } = inspectionLimits;
    return {
      users: this.users.top(callerRowsMax),
      addresses: this.addresses.top(callerRowsMax),
      keys: this.keys.top(keyRowsMax).map(toKeyUsage),
      isTruncated: [this.users, this.addresses].some((table) => table.hasDroppedRows || table.size > callerRowsMax),
    };
  }
}

export function createCallerRow(user: string, address: string): Mutable<CallerUsage> {
  const counters = { reads: 0, writes: 0, bytes: 0, failedCompares: 0, refusals: 0 };
  return { user, address, ...counters, connections: 0, watches: 0, leases: 0 };
}

/** In a full list, a new source replaces the last one. A frequent source moves to the front, and so stays. */
function countSource({ sources }: KeyRow, source: UsageSource, amount: number): void {
  const at = sources.findIndex((one) => one.source.user === source.user && one.source.address === source.address);
  const found = sources[at];
  if (found === undefined) {
    sources[Math.min(sources.length, sourcesPerKeyMax - 1)] = { source, count: amount };
    return;
  }
  found.count += amount;
  const before = sources[at - 1];
  if (before === undefined || before.count >= found.count) return;
  sources[at - 1] = found;
  sources[at] = before;
}

function toKeyUsage({ target, reads, writes, failedCompares, sources }: KeyRow): KeyUsage {
  const busiest = sources.reduce((most, one) => (one.count > most.count ? one : most));
  const isRange = typeof target !== 'string';
  const bounds = isRange ? { key: target.start, end: target.end } : { key: target, end: undefined };
  return { ...bounds, isRange, reads, writes, failedCompares, ...busiest.source, callerCount: busiest.count };
}
