// How `once` reports contention and a reused id. Times are virtual.

import { expect, test } from 'vitest';
import type { TransactionScope } from '../../../src/client/index.js';
import { once } from '../../../src/kit/index.js';
import { errorOf } from '../../errors.js';
import { setUp } from './fixture.js';

test('contention is retryable, and a reused id is not', async () => {
  await using f = await setUp();
  const deposit = once(f.kv, 'requests/');
  const rival = f.c.client();
  const loseRace = async (tx: TransactionScope): Promise<void> => {
    await tx.get('balance');
    await rival.increment('balance');
  };
  expect(await errorOf(deposit('a', 1, loseRace, { timeoutMs: 100 }))).toMatchObject({
    code: 'CONFLICT',
    retryable: true,
    details: { reason: 'contention' },
  });
  expect(await deposit('a', 1, () => 'done')).toBe('done');
  expect(await errorOf(deposit('a', 2, () => 'again'))).toMatchObject({
    code: 'CONFLICT',
    retryable: false,
    details: { reason: 'reusedId', id: 'a' },
  });
});
