// The warning of `kvorum undo` that a revision was only one part of a delete.

import { expect, test } from 'vitest';
import { findPartialUndoWarning } from '../../src/cli/commands/undo-parts.js';
import { withNode } from '../kit/log-fixture.js';

test('undo warns of each part of a delete, and not of a whole one', () =>
  withNode(async (kv) => {
    const keys = Array.from({ length: 401 }, (_, at) => `a/${1_000 + at}`);
    const putAll = (some: string[]) => kv.batch(some.map((key) => ({ put: key, value: '' })));
    const warns = async (revision: number, prefix?: string): Promise<boolean> =>
      (await findPartialUndoWarning(kv, revision, prefix === undefined ? undefined : { prefix })) !== undefined;
    await putAll(['0', 'b', ...keys]);
    const whole = await kv.delete({ prefix: 'a/' });
    expect([await warns(whole.revision), await warns(whole.revision, 'a/')]).toEqual([false, false]);

    await kv.compact((await putAll(keys)).revision);
    const parts: number[] = [];
    for (const end of ['a/1200', 'a/1400', 'a0']) {
      await kv.put('other', '');
      parts.push((await kv.delete({ start: 'a/', end })).revision);
    }
    expect(await Promise.all(parts.map((revision) => warns(revision)))).toEqual([true, true, true]);
    expect([await warns(parts[0] ?? 0, 'a/'), await warns(parts[0] ?? 0, 'a/10')]).toEqual([true, false]);
    expect(await warns((await kv.delete('0')).revision)).toBe(false);
  }));
