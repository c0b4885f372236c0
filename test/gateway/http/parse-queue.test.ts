// Large bodies take turns with the node's other work.

import { expect, test } from 'vitest';
import { ParseQueue } from '../../../src/gateway/http/parse-queue.js';

test('a body waits for as long as the previous one took, and is dropped if its caller leaves', async () => {
  let nowMs = 0;
  const timers: [number, () => void][] = [];
  const deferred: (() => void)[] = [];
  const queue = new ParseQueue({
    clock: { nowMs: () => nowMs, wallMs: () => nowMs },
    timers: {
      set: (...timer) => timers.push(timer),
      clear: () => undefined,
      defer: (callback) => void deferred.push(callback),
    },
  });
  const parsed: string[] = [];
  const run = (name: string, signal = new AbortController().signal): Promise<string> =>
    queue.run(() => {
      nowMs += 70;
      parsed.push(name);
      if (name === 'invalid') throw new Error(name);
      return name;
    }, signal);
  const caller = new AbortController();
  const results = Promise.allSettled([run('invalid'), run('left', caller.signal), run('valid')]);
  caller.abort();
  expect([parsed, timers[0]?.[0]]).toEqual([['invalid'], 70]);
  timers[0]?.[1]();
  expect(parsed, 'the next body also waits until the sockets have been read').toEqual(['invalid']);
  deferred[0]?.();
  expect(parsed).toEqual(['invalid', 'valid']);
  expect(await results).toMatchObject([
    { reason: { message: 'invalid' } },
    { reason: { code: 'ABORTED' } },
    { value: 'valid' },
  ]);
  timers[1]?.[1]();
  deferred[1]?.();
  expect(await run('later')).toBe('later');
});
