// Migrations: order, exactly once, resuming, dry runs and lists that disagree with what is applied.

import { describe, expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { migrate, type Migration } from '../../src/kit/index.js';
import { migrationStatus } from '../../src/kit/migrate/layout.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { backupOf } from './faults.js';
import { Gate, textOf, valuesBelow, withLostResponses, withNode } from './log-fixture.js';

watchUnhandled();

const step = (id: string, checksum?: string): Migration => ({
  id,
  checksum,
  up: ({ tx }) => tx.putStamped('ran/', id),
});
const ran = async (kv: Kvorum): Promise<string> => (await valuesBelow(kv, 'ran/')).join('');

async function fillUsers(kv: Kvorum, count: number): Promise<void> {
  await kv.batch(Array.from({ length: count }, (_, at) => ({ put: `users/${1_000 + at}`, value: '0' })));
}

test('processes that start together apply each migration once, in order', () =>
  withNode(async (kv, cluster) => {
    const list = [step('a'), step('b')];
    expect(await migrate(kv, 'm/', list, { dryRun: true })).toEqual({ applied: [], pending: ['a', 'b'] });
    expect(await kv.count()).toBe(0);
    const results = await Promise.all([kv, cluster.client()].map((client) => migrate(client, 'm/', list)));
    expect(results.flatMap(({ applied }) => applied)).toEqual(['a', 'b']);
    expect(await migrate(kv, 'm/', [...list, step('c')])).toEqual({ applied: ['c'], pending: [] });
    expect(await migrate(kv, 'm/', list)).toEqual({ applied: [], pending: [] });
    expect(await ran(kv)).toBe('abc');
  }));

test('a list that disagrees with what is applied is refused', () =>
  withNode(async (kv) => {
    await migrate(kv, 'm/', [step('a', '1'), step('b')]);
    for (const dryRun of [true, false]) {
      const inserted = await errorOf(migrate(kv, 'm/', [step('a'), step('x'), step('b')], { dryRun }));
      expect(inserted).toMatchObject({ code: 'CONFLICT', details: { index: 1, id: 'b', listed: 'x' } });
    }
    await expect(migrate(kv, 'm/', [step('a', '2')])).rejects.toThrow('was applied with 1');
    await expect(migrate(kv, 'm/', [step('a'), step('a')])).rejects.toThrow('two migrations have the id a');
    await expect(migrate(kv, 'm/', [{ id: 'a' } as never])).rejects.toThrow('up of a must be a function');
    await expect(migrate(kv, 'm/', [], { dryrun: true } as never)).rejects.toThrow('not an option');
    expect(await ran(kv)).toBe('ab');
  }));

test('a migration that throws is visible, changes nothing and stops later ones', () =>
  withNode(async (kv) => {
    const broken: Migration = {
      id: 'b',
      up({ tx }) {
        tx.putStamped('ran/', 'broken');
        throw new Error('out of paper');
      },
    };
    await expect(migrate(kv, 'm/', [step('a'), broken, step('c')])).rejects.toThrow('out of paper');
    const failure = { id: 'b', error: { message: 'out of paper' } };
    expect(await migrationStatus(kv, 'm/')).toMatchObject({
      applied: [{ id: 'a' }],
      failure,
      isRunning: false,
    });
    await migrate(kv, 'm/', [step('a'), step('b'), step('c')]);
    expect([await ran(kv), (await migrationStatus(kv, 'm/')).failure]).toEqual(['abc', undefined]);
  }));

test('each() resumes after the last committed page, even if up() caught its error', () =>
  withNode(async (kv) => {
    await fillUsers(kv, 300);
    let failsAt = 'users/1200';
    const migration: Migration = {
      id: 'count',
      async up(context) {
        await context.each({ prefix: 'users/' }, ({ key }, { tx }) => tx.increment(key));
        const visit = ({ keyText }: { keyText: string }): void => {
          if (keyText === failsAt) throw new Error('interrupted');
          context.tx.increment(keyText, 10);
        };
        await context.each({ start: 'users/', end: 'users0' }, visit).catch(() => undefined);
        context.tx.increment('done');
      },
    };
    await expect(migrate(kv, 'm/', [migration])).rejects.toThrow('interrupted');
    expect(await migrationStatus(kv, 'm/')).toMatchObject({
      applied: [],
      progress: { calls: 1, entries: 428 },
    });
    await expect(migrate(kv, 'm/', [step('other')])).rejects.toThrow('count is partly applied');
    failsAt = '';
    await migrate(kv, 'm/', [migration]);
    expect([new Set(await valuesBelow(kv, 'users/')), await textOf(kv, 'done')]).toEqual([new Set(['11']), '1']);
    expect((await migrationStatus(kv, 'm/')).progress).toBeUndefined();
  }));

test('each() repeats a page whose entry was changed meanwhile', () =>
  withNode(async (kv) => {
    await fillUsers(kv, 2);
    let isFirst = true;
    const up: Migration['up'] = ({ each }) =>
      each({ prefix: 'users/' }, async (entry, { tx }) => {
        if (isFirst) await kv.put(entry.key, '5');
        isFirst = false;
        tx.put(entry.key, `${entry.text()}!`);
      });
    await migrate(kv, 'm/', [{ id: 'a', up }]);
    expect(await valuesBelow(kv, 'users/')).toEqual(['5!', '0!']);
  }));

test('each() does not overwrite a concurrent write, and shrinks pages that are too large', () =>
  withNode(async (kv) => {
    await fillUsers(kv, 3);
    let isFirst = true;
    const up: Migration['up'] = ({ each }) =>
      each({ prefix: 'users/' }, async (entry, { tx }) => {
        if (isFirst) await kv.put(entry.key, '5');
        isFirst = false;
        tx.put(entry.key, `${entry.text()}!`);
        tx.put(`large/${entry.keyText}`, 'x'.repeat(900_000));
        if (entry.keyText.endsWith('1')) tx.put('large/extra', 'x'.repeat(900_000));
      });
    await migrate(kv, 'm/', [{ id: 'a', up }]);
    expect(await valuesBelow(kv, 'users/')).toEqual(['5!', '0!', '0!']);
    const unawaited: Migration = {
      id: 'b',
      up: ({ each }) => void each({ prefix: 'users/' }, () => 0).catch(() => 0),
    };
    await expect(migrate(kv, 'n/', [unawaited])).rejects.toThrow('await the call to each()');
  }));

test('a commit whose response is lost is not applied again', () =>
  withNode(async (kv, cluster) => {
    const gate = new Gate();
    const slow: Migration = { id: 'a', up: (context) => gate.wait().then(() => step('a').up(context)) };
    const migrating = migrate(cluster.client({ name: 'migrator' }), 'm/', [slow, step('b')], {
      ttlMs: 1_000,
    });
    await cluster.waitFor(() => gate.isAwaited);
    await withLostResponses(cluster, 'migrator', () => Promise.resolve(gate.open()));
    expect([(await migrating).applied, await ran(kv)]).toEqual([['a', 'b'], 'ab']);
  }));

test.for(['another process has taken over', 'a restore has undone the migration before it'])(
  'a migration does not commit after %s',
  (reason) =>
    withNode(async (kv, cluster) => {
      await kv.put('other', '');
      const backup = await backupOf(kv);
      const gate = new Gate();
      const slow: Migration = { id: 'b', up: (context) => gate.wait().then(() => step('b').up(context)) };
      const migrating = migrate(cluster.client(), 'm/', [step('a'), slow], { ttlMs: 600_000 });
      await cluster.waitFor(() => gate.isAwaited);
      // The client must reconnect after a restore, or its commit fails for that reason alone.
      if (reason.startsWith('a restore')) await cluster.restore(backup).then(() => cluster.advance(3_000));
      else await kv.delete({ prefix: 'm/lock/' }).then(() => migrate(kv, 'm/', [step('a'), step('b')]));
      gate.open();
      await migrating;
      expect(await ran(kv)).toBe('ab');
    }),
);

test('a process waits only for its own list, while a newer release goes on', () =>
  withNode(async (kv, cluster) => {
    const [first, second] = [new Gate(), new Gate()];
    const a: Migration = { id: 'a', up: () => first.wait() };
    const newer = migrate(cluster.client(), 'm/', [a, { id: 'b', up: () => second.wait() }]);
    await cluster.waitFor(() => first.isAwaited);
    const waiting = migrate(kv, 'm/', [a]);
    const different = errorOf(migrate(kv, 'm/', [step('x')]));
    await cluster.waitFor(async () => (await kv.count({ prefix: 'm/lock/' })) === 3);
    first.open();
    const nothing = { applied: [], pending: [] };
    expect([await waiting, await migrate(kv, 'm/', [a])]).toEqual([nothing, nothing]);
    expect((await different).code).toBe('CONFLICT');
    await expect(migrate(kv, 'm/', [a], { ttlMs: 1 })).rejects.toThrow('ttlMs');
    await cluster.waitFor(async () => (await kv.count({ prefix: 'm/lock/' })) === 1);
    second.open();
    expect((await newer).applied).toEqual(['a', 'b']);
  }));

describe('a half-done migration that was corrected', () => {
  /** Counts the visits of each key below the prefixes, and fails at `failsAt`. */
  const visiting = (prefixes: string[], more: Partial<Migration> = {}, failsAt = ''): Migration => ({
    id: 'visit',
    async up({ each }) {
      for (const prefix of prefixes) {
        await each({ prefix }, ({ keyText }, { tx }) => {
          if (keyText === failsAt) throw new Error('interrupted');
          tx.increment(keyText);
        }).catch(() => undefined);
      }
    },
    ...more,
  });

  /** The visits of a/1, b/1, z/1, and of the first and last user. */
  async function visits(kv: Kvorum): Promise<string> {
    const entries = await kv.getMany(['a/1', 'b/1', 'z/1', 'users/1000', 'users/1139']);
    return entries.map((entry) => entry?.text()).join(' ');
  }

  /** Leaves `a/` finished and `users/` half done. */
  const withHalfDone = (run: (kv: Kvorum) => Promise<void>): Promise<void> =>
    withNode(async (kv) => {
      await fillUsers(kv, 140);
      await kv.batch(['a/1', 'b/1', 'z/1'].map((put) => ({ put, value: '0' })));
      const first = visiting(['a/', 'users/', 'z/'], { checksum: '1' }, 'users/1135');
      await expect(migrate(kv, 'm/', [first])).rejects.toThrow('interrupted');
      expect(await visits(kv)).toBe('1 0 0 1 0');
      await run(kv);
    });

  test('is refused if a range that it began has changed', () =>
    withHalfDone(async (kv) => {
      const changed = [['b/', 'a/', 'users/'], ['a/', 'b/', 'users/'], ['b/', 'users/'], ['a/', 'u'], ['b/']];
      for (const prefixes of changed) {
        const migrating = migrate(kv, 'm/', [visiting(prefixes, { ifChanged: 'resume' })]);
        await expect(migrating).rejects.toThrow('now have other ranges');
      }
      await migrate(kv, 'm/', [visiting(['a/', 'users/', 'b/'])]);
      expect(await visits(kv)).toBe('1 1 0 1 1');
    }));

  test('needs ifChanged to continue under another checksum', () =>
    withHalfDone(async (kv) => {
      const corrected = visiting(['a/', 'users/'], { checksum: '2' });
      for (const dryRun of [true, false])
        await expect(migrate(kv, 'm/', [corrected], { dryRun })).rejects.toThrow('partly applied with 1');
      await expect(migrate(kv, 'm/', [{ ...corrected, ifChanged: 'yes' as never }])).rejects.toThrow('must be');
      await migrate(kv, 'm/', [{ ...corrected, ifChanged: 'resume' }]);
      expect(await visits(kv)).toBe('1 0 0 1 1');
    }));

  test.for([
    ['other ranges', ['b/', 'users/'], '1', '1 1 0 2 1'],
    ['another checksum', ['a/', 'users/'], '2', '2 0 0 2 1'],
    ['no change', ['a/', 'users/'], '1', '1 0 0 1 1'],
  ] as const)('restarts only if it must: %s', ([, prefixes, checksum, expected]) =>
    withHalfDone(async (kv) => {
      await migrate(kv, 'm/', [visiting([...prefixes], { checksum, ifChanged: 'restart' })]);
      expect(await visits(kv)).toBe(expected);
    }),
  );

  test('continues the progress of 0.2.0, unless the cursor is outside the range', () =>
    withHalfDone(async (kv) => {
      const after = Buffer.from('users/1127').toString('hex');
      await kv.put('m/progress', JSON.stringify({ id: 'visit', calls: 1, after, entries: 129 }));
      await expect(migrate(kv, 'm/', [visiting(['a/', 'b/'])])).rejects.toThrow('now have other ranges');
      await migrate(kv, 'm/', [visiting(['a/', 'users/'], { checksum: '2' })]);
      expect(await visits(kv)).toBe('1 0 0 1 1');
    }));
});
