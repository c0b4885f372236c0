// Serves the ranges that the key index can answer in one piece (kv/reading/short-pages.ts). Up to a budget for each
// tick they run at once, like gets. The others take their turn as heavy reads.

import type { ShortPage, StateMachine } from '../../kv/state-machine.js';
import { wireLimits } from '../../wire/limits.js';
import type { CountedPage, ScanRequest } from './scans.js';
import { nameOfSharedRange } from './shared-scans.js';

export type PageRequest = Extract<ScanRequest, { kind: 'range' }>;

/** In the unit of `ShortPage.costBytes`. This is a few milliseconds, or 25 pages of 20 values of 1 KiB. */
const costPerTickBytesMax = 1_048_576;
/** A range that has turned out to need a scan has cost about this much. */
const missCostBytes = 1_024;

export class ShortPages {
  private readonly stateMachine: StateMachine;
  private readonly scheduleFlush: () => void;
  private tickCostBytes = 0;
  /** The listings of this tick, which identical ones share, as when a fleet lists a few services. */
  private readonly pagesByName = new Map<string, ShortPage>();

  /** `scheduleFlush` must lead to a call of `onTickEnded`. */
  constructor(stateMachine: StateMachine, scheduleFlush: () => void) {
    this.stateMachine = stateMachine;
    this.scheduleFlush = scheduleFlush;
  }

  get hasBudget(): boolean {
    return this.tickCostBytes < costPerTickBytesMax;
  }

  onTickEnded(): void {
    if (this.tickCostBytes === 0) return;
    this.tickCostBytes = 0;
    this.pagesByName.clear();
  }

  /** Returns `undefined` if the range needs a scan. Throws CORRUPT. */
  read(frame: PageRequest): { readonly response: CountedPage; readonly costBytes: number } | undefined {
    if (this.tickCostBytes === 0) this.scheduleFlush();
    const page = this.findPage(frame);
    this.tickCostBytes += page?.costBytes ?? missCostBytes;
    if (page === undefined) return undefined;
    const { revision, records, more, count, costBytes } = page;
    return { response: { kind: 'page', requestId: frame.requestId, revision, records, more, count }, costBytes };
  }

  private findPage(frame: PageRequest): ShortPage | undefined {
    const { stateMachine } = this;
    const { start, end, limit, reverse, keysOnly, revision } = frame;
    const { pageBytesMax = wireLimits.pageBytesMax, wantsCount, firstByCreation } = frame.scanLimits ?? {};
    const name = firstByCreation === undefined ? nameOfSharedRange(stateMachine, frame) : undefined;
    const shared = name === undefined ? undefined : this.pagesByName.get(name);
    if (shared !== undefined && shared.revision >= stateMachine.compactedRevision) return shared;
    const page = stateMachine.readShortPage({
      start,
      end,
      limit,
      reverse,
      keysOnly,
      revision,
      pageRecordsMax: wireLimits.pageRecordsMax,
      pageBytesMax,
      wantsCount,
      firstByCreation,
    });
    if (name !== undefined && page !== undefined) this.pagesByName.set(name, page);
    return page;
  }
}
