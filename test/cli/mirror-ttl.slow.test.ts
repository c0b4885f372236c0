// A mirror copies keys with a TTL, with their time left. The two clusters have separate virtual clocks.

import { expect, onTestFinished, test, vi } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { Leases } from '../../src/client/leases/leases.js';
import { StepSequencer } from '../../src/mirror/step-sequencer.js';
import { takeOver } from '../../src/mirror/takeover.js';
import { unsupportedError } from '../../src/server/api/level-check.js';
import { Pair } from './mirror-pair.js';

const minuteMs = 60_000;
const ttlMs = 3 * minuteMs;

/** Each key below `k/`, with its value and its time left in whole minutes. */
async function keysOf(kv: Kvorum): Promise<string[]> {
  const found: string[] = [];
  for (const entry of await kv.range({ prefix: 'k/' }).all()) {
    const remainingMs = (await kv.getTtl(entry.key))?.remainingMs ?? Infinity;
    found.push(`${entry.keyText.slice(2)}=${entry.text()} ${Math.round(remainingMs / minuteMs)}`);
  }
  return found;
}

test('keys keep their time left through the copy, later changes and a failover', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.batch(['a', 'b', 'c', 'd'].map((id) => ({ put: `k/${id}`, value: '1', ttlMs })));
  await source.put('k/e', '1');
  await source.lock('k/lock');
  await pair.from.advance(minuteMs);
  await pair.bring();
  expect(await keysOf(target)).toEqual(['a=1 2', 'b=1 2', 'c=1 2', 'd=1 2', 'e=1 Infinity']);
  await source.update('k/b', () => '2');
  await source.setTtl('k/c', null);
  await source.delete('k/d');
  await source.setTtl('k/e', minuteMs);
  await pair.bring();
  await takeOver(target, { signal: new AbortController().signal });
  expect(await keysOf(target)).toEqual(['a=1 2', 'b=2 2', 'c=1 Infinity', 'e=1 1']);
  await pair.to.advance(140_000);
  expect(await keysOf(target)).toEqual(['c=1 Infinity']);
});

test("the target's own expiries do not stop a mirror, but a client's key with a TTL does", async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.put('k/a', '1', { ttlMs: 10_000 });
  await pair.bring();
  await pair.to.advance(12_000);
  expect(await keysOf(target)).toEqual([]);
  await source.put('k/b', '1');
  await source.delete('k/a');
  await pair.bring();
  await target.batch(['k/b', 'k/c'].map((put) => ({ put, value: '1', ttlMs })));
  expect(await pair.mirror().ended).toMatchObject({ code: 'CONFLICT' });
  await pair.bring({ overwrite: true });
  expect(await keysOf(target)).toEqual(['b=1 Infinity']);
});

test('an expiry in the source does not prevent a switch-over, but a delete does', async () => {
  await using pair = await Pair.start();
  const { source } = pair;
  const { revision } = await source.put('k/voucher', '1', { ttlMs });
  const running = pair.mirror({ switchOver: true });
  await pair.reached(running, revision);
  await source.delete('k/voucher');
  expect(await running.ended).toMatchObject({ code: 'CONFLICT' });
  await source.put('k/session', '1', { ttlMs: 3_000 });
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  expect(await keysOf(source)).toEqual([]);
});

test('a key with a TTL ends the mirror if the format level of the target is too low for it', async () => {
  await using pair = await Pair.start();
  await pair.source.put('k/a', '1', { ttlMs });
  const grant = vi.spyOn(Leases.prototype, 'grantWithoutRenewal').mockRejectedValue(unsupportedError('ttlLease'));
  onTestFinished(() => grant.mockRestore());
  expect(await pair.mirror().ended).toMatchObject({
    code: 'UNSUPPORTED',
    message: expect.stringContaining('run kvorum upgrade') as unknown,
  });
});

test('steps are sent and end in order whichever lookup finishes first, and none is sent after a failure', async () => {
  const sequencer = new StepSequencer();
  const log: string[] = [];
  const slow = new Promise((resolve) => setImmediate(resolve));
  const lookups = [slow, Promise.resolve(), Promise.reject(new Error('denied')), Promise.resolve()];
  await Promise.all(
    lookups.map((lookup, at) =>
      sequencer
        .add(lookup, () => Promise.resolve(void log.push(`sent ${at}`)))
        .then(
          () => log.push(`done ${at}`),
          () => log.push(`failed ${at}`),
        ),
    ),
  );
  expect(log).toEqual(['sent 0', 'sent 1', 'done 0', 'done 1', 'failed 2', 'failed 3']);
});
