// The watch check of a chaos run, which compares received events with acknowledged writes.

import { describe, expect, it } from 'vitest';
import { isEffectiveWrite } from '../../src/chaos/report/stats.js';
import { checkWatcherRecords, type WatcherRecord } from '../../src/chaos/watch-check.js';
import { evidence, validOperations } from './evidence.js';

const { watcherRecords } = evidence();
const writes = validOperations().filter(isEffectiveWrite);

function problemsOf(records: readonly WatcherRecord[]): string {
  return checkWatcherRecords(records, writes).problems.join('; ');
}

describe('the watch check', () => {
  it('accepts a watcher that received every acknowledged write, and measures the delays', () => {
    const facts = checkWatcherRecords(watcherRecords, writes);
    expect(facts).toMatchObject({
      problems: [],
      watcherCount: 1,
      changeCount: 4,
      expectedChangeCount: 4,
      resyncCount: 0,
    });
    expect(facts.deliveryDelaysMs.map(Math.round)).toEqual([988, 1_785, 6_820, 6_880]);
  });

  it('reports a missing, duplicate, reordered or altered event', () => {
    const [begun, one, two, ...rest] = watcherRecords as [WatcherRecord, WatcherRecord, WatcherRecord];
    expect(problemsOf([begun, one, ...rest])).toBe('c1.watcher missed revision 2 (cas chaos/x/0/1)');
    expect(problemsOf([begun, one, two, two, ...rest])).toMatch(/received revision 2 of \S+ twice/);
    expect(problemsOf([begun, two, one, ...rest])).toMatch(/received revision 1 of chaos\/x\/0\/1 after revision 2/);
    const other = { ...two, value: 'z' } as WatcherRecord;
    expect(problemsOf([begun, one, other, ...rest])).toMatch(/value z for chaos\/x\/0\/1 at revision 2, expected b/);
  });

  it('does not require writes from before the start, after the end, or in a compacted range', () => {
    const [begun, one, two, three, four] = watcherRecords as WatcherRecord[];
    expect(problemsOf([{ ...begun, revision: 2 }, three, four] as WatcherRecord[])).toBe('');
    expect(problemsOf([begun, one, two] as WatcherRecord[])).toBe('');
    const gone: WatcherRecord = { kind: 'gone', clientId: 'c1.watcher', revision: 3 };
    expect(problemsOf([begun, one, gone, four] as WatcherRecord[])).toBe('');
  });
});
