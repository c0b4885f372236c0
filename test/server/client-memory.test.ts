// Under a memory limit, a node refuses a client only if memory is really short.

import { expect, test } from 'vitest';
import { createClientMemoryCheck } from '../../src/server/resources/client-memory.js';
import { Admission } from '../../src/transport/admission.js';
import { defaultTransportLimits } from '../../src/transport/limits.js';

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
