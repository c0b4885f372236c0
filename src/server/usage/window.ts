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
/** Each time that this many keys have been sampled, the share of the requests that are sampled is halved. */
const sampledKeysPerStep = 2_000;

export class UsageWindow {
  private readonly users = new TopTable<Mutable<CallerUsage>>(inspectionLimits.callerRowsMax, callerWeight);
  private readonly addresses = new TopTable<Mutable<CallerUsage>>(inspectionLimits.callerRowsMax, callerWeight);
  private readonly keys = new TopTable<KeyRow>(keysTrackedMax, keyWeight);
  private readonly onlyUser: string | undefined;
  /** One in this many requests has its keys sampled. */
  private sampleStride = 1;
  private sampledKeyCount = 0;
  private sampleState = 1;

  /** With `onlyUser`, the other users take no rows and no part of the sample. */
  constructor(onlyUser?: string) {
    this.onlyUser = onlyUser;
  }

  add(source: UsageSource, figure: CallerFigure, amount: number): void {
    this.addToUser(source.user, figure, amount);
    this.addToAddress(source, figure, amount);
  }

  addToUser(user: string, figure: CallerFigure, amount: number): void {
    if (this.ignores(user)) return;
    const row = this.users.get(user) ?? this.users.add(user, createCallerRow(user, ''));
    row[figure] += amount;
  }

  addToAddress({ user, address }: UsageSource, figure: CallerFigure, amount: number): void {
    if (this.ignores(user)) return;
    const id = `${address} ${user}`;
    const row = this.addresses.get(id) ?? this.addresses.add(id, createCallerRow(user, address));
    row[figure] += amount;
  }

  /**
   * Decides whether a request's keys are sampled, and returns their weight, or else 0. The choice is pseudo-random,
   * because every nth request could always be the same step of a client's loop.
   */
  drawSampleWeight({ user }: UsageSource): number {
    if (this.ignores(user)) return 0;
    this.sampleState = (Math.imul(this.sampleState, 1_664_525) + 1_013_904_223) >>> 0;
    return this.sampleState * this.sampleStride < 2 ** 32 ? this.sampleStride : 0;
  }

  /** Adds the keys that a sampled request reads or writes. */
  addSample(source: UsageSource, uses: readonly KeyUse[], weight: number): void {
    this.sampledKeyCount += uses.length;
    if (this.sampledKeyCount >= sampledKeysPerStep) {
      this.sampledKeyCount = 0;
      this.sampleStride *= 2;
    }
    for (const { target, how } of uses)
      if (how !== 'compare') this.addToKey(source, target, how === 'read' ? 'reads' : 'writes', weight);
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

  private ignores(user: string): boolean {
    return this.onlyUser !== undefined && user !== this.onlyUser;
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
