// A queue that is restored to a revision in the middle of its work finishes that work, and each effect happens once.

import { expect, test } from 'vitest';
import { RestoreWriter } from '../../../src/kv/backup/writer.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import type { TaskHandler } from '../../../src/kit/index.js';
import { backupOf as encodeBackup, partsOf } from '../../backup/samples.js';
import { save } from '../../kv/backup-source.js';
import { FakeStore } from '../../kv/fake-store.js';
import { writeTo } from '../../kv/snapshot-source.js';
import { backupOf } from '../faults.js';
import { setUp } from './fixture.js';

/** Restores a backup at a revision, and returns a backup of the result, which a test cluster can start from. */
function restoredAt(backup: readonly Uint8Array[], revision: number): Uint8Array[] {
  const [first, ...parts] = partsOf(Buffer.concat(backup));
  if (first?.kind !== 'header') throw new Error('the backup has no header');
  const { header } = first;
  const store = new FakeStore();
  const writer = new RestoreWriter(store, header, 0, currentFormatSupport, undefined, undefined, { revision });
  for (const part of parts) if (part.kind !== 'header' && part.kind !== 'end') writer.addPart(part);
  while (writer.settleLeases()) writeTo(store, writer.takeBatch());
  writer.end();
  writeTo(store, writer.takeBatch());
  const saved = save(store);
  return [encodeBackup(saved.parts, { ...header, ...saved.state })];
}

test('a queue finishes its work from every revision between its start and its end', async () => {
  await using f = await setUp();
  const ids = ['a', 'b', 'c'];
  const saga: TaskHandler<string, unknown> = async (id, { step, sleep }) => {
    await step('reserve', { run: (context) => context.tx.increment(`reserved/${id}`) });
    await sleep('pause', 100);
    await step('ship', { run: (context) => context.tx.increment(`shipped/${id}`) });
  };
  const finish = async (): Promise<unknown> => {
    const worker = f.jobs.work(saga, { parallel: 2 });
    for (const id of ids) await f.jobs.handle(id).result();
    await worker.close();
    return Promise.all(ids.flatMap((id) => [f.text(`reserved/${id}`), f.text(`shipped/${id}`)]));
  };
  const everyEffectOnce = Array<string>(2 * ids.length).fill('1');
  for (const id of ids) await f.jobs.start(id, { id });
  const { revision: first } = await f.kv.getWithRevision('any');
  expect(await finish()).toEqual(everyEffectOnce);
  const { revision: last } = await f.kv.getWithRevision('any');
  const backup = await backupOf(f.kv);
  let restoresWithClaims = 0;
  for (let revision = first; revision <= last; revision++) {
    await f.c.restore(restoredAt(backup, revision));
    if ((await f.kv.count({ prefix: 'jobs/run/' })) > 0) restoresWithClaims++;
    expect(await finish(), `revision ${revision}`).toEqual(everyEffectOnce);
  }
  expect(restoresWithClaims).toBeGreaterThan(ids.length);
});
