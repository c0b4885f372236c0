// How a node divides its file descriptors, at every process limit.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { planDescriptors, type DescriptorPlan } from '../../../src/server/resources/descriptor-plan.js';
import { readOpenFileLimit, parseSoftLimit } from '../../../src/server/resources/open-files.js';

const plan = (limit: number, openCount = 20, peerCount = 2, clientsMax = 10_000) =>
  planDescriptors({ openFiles: { limit, source: 'the system', openCount }, peerCount, clientsMax });

describe('descriptors', () => {
  it('are never overcommitted, and go to the node itself first', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 100_000 }),
        fc.integer({ min: 10, max: 60 }),
        fc.integer({ min: 0, max: 6 }),
        fc.integer({ min: 1, max: 20_000 }),
        (limit, openNow, otherMembers, clientsMax) => {
          let made: DescriptorPlan;
          try {
            made = plan(limit, openNow, otherMembers, clientsMax);
          } catch (error) {
            const least = Number(/ulimit -n (\d+)/.exec((error as Error).message)?.[1]);
            expect(least).toBeGreaterThan(limit);
            expect(plan(least, openNow, otherMembers, clientsMax).clientsMax).toBeGreaterThan(0);
            return;
          }
          expect(made.reservedCount + made.unauthenticatedMax + made.clientsMax).toBeLessThanOrEqual(limit);
          expect(made.clientsMax).toBeLessThanOrEqual(clientsMax);
          expect(made.reservedCount).toBeGreaterThan(openNow + 2 * otherMembers);
          expect(made.memberLinksMax).toBeGreaterThanOrEqual(2 * otherMembers);
        },
      ),
    );
  });

  it('limit clients when scarce, and allow the configured number when plentiful', () => {
    expect(plan(20_000).clientsMax).toBe(10_000);
    expect(plan(1_024).clientsMax).toBeGreaterThan(600);
    expect(plan(1_024).clientsMax).toBeLessThan(1_000);
    expect(plan(100).clientsMax).toBeLessThan(30);
  });

  it('are reserved for the tables that two stores keep open without a memory map', () => {
    const forTables = (limit: number): number => plan(limit).reservedCount - plan(1_024).reservedCount;
    expect([forTables(8_191), forTables(10_000), forTables(100_000)]).toEqual([0, 2_004, 4_004]);
  });

  it('give a CONFIG error with the required minimum when too few', () => {
    expect(() => plan(60)).toThrow(
      expect.objectContaining({
        code: 'CONFIG',
        message: expect.stringMatching(/limit is 60,.*at least \d+.*ulimit -n \d+/) as string,
      }),
    );
  });

  it('are budgeted conservatively when the limit is unknown', () => {
    const openFiles = { limit: 1_024, source: 'the system', openCount: undefined } as const;
    const uncounted = planDescriptors({ openFiles, peerCount: 2, clientsMax: 10_000 });
    expect(uncounted.clientsMax).toBeLessThan(plan(1_024).clientsMax);
  });
});

describe('the limit of open files', () => {
  it('is parsed from the format of the operating system', () => {
    const line = (soft: string): string =>
      `Limit                     Soft Limit           Hard Limit           Units\n` +
      `Max open files            ${soft.padEnd(21)}524288               files\n`;
    expect(parseSoftLimit(line('1024'))).toBe(1_024);
    expect(parseSoftLimit(line('unlimited'))).toBe(1_048_576);
    expect(parseSoftLimit('nothing of that')).toBeUndefined();
  });

  it('is known for this process', () => {
    const { limit, openCount } = readOpenFileLimit();
    expect(limit).toBeGreaterThan(openCount ?? 0);
  });
});
