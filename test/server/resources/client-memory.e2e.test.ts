// Under a memory limit, a node refuses a client only if memory is really short.

import { readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { expect, test, vi } from 'vitest';
import { createClientMemoryCheck } from '../../../src/server/resources/client-memory.js';
import { limitHeapGrowth } from '../../../src/server/resources/heap-growth.js';
import { Admission } from '../../../src/transport/admission.js';
import { defaultTransportLimits } from '../../../src/transport/limits.js';

vi.mock('node:fs', { spy: true });
vi.mock('node:v8', () => ({
  setFlagsFromString: vi.fn(),
  getHeapStatistics: () => ({ used_heap_size: 100 * 2 ** 20 }),
}));

test('beyond the assured clients, the used memory decides, and a client that leaves makes room for one', () => {
  let usedBytes = 900;
  const hasMemoryForClient = createClientMemoryCheck(2, 1_000, () => usedBytes);
  const admission = new Admission({ ...defaultTransportLimits, hasMemoryForClient });
  const connect = (name: string) => {
    admission.accept(name, { address: '127.0.0.1', isLocal: true });
    return admission.admit(name, 'client') ?? 'admitted';
  };
  expect(['a', 'b', 'c'].map(connect)).toEqual(['admitted', 'admitted', 'memory']);
  usedBytes = 700;
  expect(['d', 'e'].map(connect)).toEqual(['admitted', 'admitted']);
  usedBytes = 750;
  expect(connect('f')).toBe('memory');
  admission.remove('a');
  expect(['g', 'h'].map(connect)).toEqual(['admitted', 'memory']);
});

test.runIf(process.platform === 'linux')("it reads the process's own memory", () => {
  expect([2 ** 20, 2 ** 40].map((limitBytes) => createClientMemoryCheck(0, limitBytes)(1))).toEqual([false, true]);
});

test('without RssAnon, as on gVisor, it reads the resident size', () => {
  const isAdmitted = (limitBytes: number): boolean => {
    const hasMemoryForClient = createClientMemoryCheck(0, limitBytes);
    vi.mocked(readFileSync).mockReturnValueOnce('Name:\tnode\nVmRSS:\t1000 kB\n');
    return hasMemoryForClient(1);
  };
  expect([2 ** 20, 2 ** 40].map(isAdmitted)).toEqual([false, true]);
});

test('with a crowd, the heap may grow only by a share of the free memory', () => {
  const [limitBytes, mebibyte] = [1_000 * 2 ** 20, 2 ** 20];
  let usedBytes = 0;
  const hasMemoryForClient = createClientMemoryCheck(2_000, limitBytes, () => usedBytes);
  const flagAfterDial = (clientCount: number, usedMiB: number): string | undefined => {
    usedBytes = usedMiB * mebibyte;
    hasMemoryForClient(clientCount);
    return vi.mocked(setFlagsFromString).mock.lastCall?.[0];
  };
  // An embedded node leaves the flags of its application alone.
  expect(flagAfterDial(3_000, 760)).toBeUndefined();
  limitHeapGrowth([]);
  expect(flagAfterDial(1_000, 400)).toBe('--heap-growing-percent=100');
  expect(flagAfterDial(3_000, 760)).toBe('--heap-growing-percent=40');
  expect(flagAfterDial(3_000, Infinity)).toBe('--heap-growing-percent=10');
  expect(flagAfterDial(10, 760)).toBe('--heap-growing-percent=200');
});
