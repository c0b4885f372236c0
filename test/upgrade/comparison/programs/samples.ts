// The collections and logs that several programs use.

import { z } from 'zod';
import type { IndexedCollection, Kvorum } from '../../../../src/client/index.js';
import type { Log } from '../../../../src/kit/index.js';
import { repeat } from '../results.js';
import type { Run } from '../run.js';

export const User = z.object({ email: z.string(), visits: z.number().optional() });
export type User = z.infer<typeof User>;

export const byEmail = { email: { key: (user: User): [string] => [user.email], unique: true } } as const;

export function usersOf(kv: Kvorum): IndexedCollection<User, User, typeof byEmail> {
  return kv.collection('users/', User).indexed('users-by/', byEmail);
}

const orderEvents = { Placed: z.number() };

export function ordersOf(run: Run, kv: Kvorum, prefix = 'orders/'): Log<typeof orderEvents> {
  return run.kit.log(kv, prefix, orderEvents);
}

/** Writes 30 events and three finished streams. Its client is closed, so that no process trims the log. */
export async function fillLog(run: Run, prefix: string): Promise<void> {
  const kv = await run.connectUntracked('setup');
  const orders = ordersOf(run, kv, prefix);
  for (let data = 0; data < 30; data++) await orders.publish({ type: 'Placed', data });
  for (const stream of ['a', 'b', 'c']) {
    const events = repeat(2, (data) => ({ type: 'Placed', data }) as const);
    await orders.append(stream, events, { expected: 0 });
    await orders.finish(stream, { expected: 2 });
  }
  await kv.close();
}
