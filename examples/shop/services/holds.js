// A saga participant (try, confirm, cancel). It keeps one row per step id, written in the same transaction as
// the effect, so calls may be repeated and may arrive in any order.

import { Fatal } from 'kvorum/kit';
import { z } from 'zod';
import { Amount, Id } from './contracts.js';
import { countCall } from './outside.js';

const Step = z.object({ id: z.string().min(1).max(512) });
const Saga = z.object({ saga: Step.shape.id });
const Request = Step.extend({ item: Id, amount: Amount });
const Hold = z.union([
  z.object({ state: z.enum(['held', 'confirmed']), item: Id, amount: Amount, result: z.int().optional() }),
  z.object({ state: z.literal('released') }),
]);

/** Returns the methods `hold`, `confirm`, `release` and `forget`. Each of `effects` runs at most once per step. */
export function holdMethods(kv, prefix, effects) {
  const holds = kv.collection(prefix, Hold);
  const withRow = (name, schema, change) => async (input) => {
    const request = schema.parse(input);
    const result = await kv.transact(async (tx) => change(tx, request, (await holds.in(tx).get(request.id))?.value));
    countCall(name, request.id);
    return result;
  };

  return {
    hold: withRow('hold', Request, async (tx, { id, item, amount }, row) => {
      if (row?.state === 'released') throw new Fatal(`hold ${id} was already released`);
      if (row !== undefined) return row.result;
      const result = await effects.hold(tx, item, amount);
      holds.in(tx).put(id, { state: 'held', item, amount, result });
      return result;
    }),

    confirm: withRow('confirm', Step, (tx, { id }, row) => {
      if (row?.state === 'confirmed') return;
      if (row?.state !== 'held') throw new Fatal(`hold ${id} is missing or was released`);
      effects.confirm(tx, row.item, row.amount);
      holds.in(tx).put(id, { ...row, state: 'confirmed' });
    }),

    release: withRow('release', Step, (tx, { id }, row) => {
      if (row?.state === 'released') return;
      if (row?.state === 'confirmed') throw new Fatal(`hold ${id} was already confirmed`);
      if (row !== undefined) effects.release(tx, row.item, row.amount);
      // The row is written even without a hold, because the request for the hold may still be on its way.
      holds.in(tx).put(id, { state: 'released' });
    }),

    /** Deletes the rows of a saga that ended long ago. A step's id begins with that of its saga. */
    async forget(input) {
      const rows = await kv.range({ prefix: `${prefix}${Saga.parse(input).saga}#` }).all();
      // A saga that was discarded by force can leave an amount held, which an operator must still find.
      for (const row of rows) if (row.json().state !== 'held') await kv.delete(row.key);
    },
  };
}
