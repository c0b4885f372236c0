// The indexed collection of the tests.

import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';

export const User = z.object({
  email: z.string(),
  team: z.string().optional(),
  age: z.number().default(0),
  note: z.string().optional(),
});

export const plainUsers = (kv: Kvorum) => kv.collection('users/', User);

export const indexedUsers = (kv: Kvorum) =>
  plainUsers(kv).indexed('users-by/', {
    email: { key: (user) => [user.email], unique: true },
    team: { key: (user) => (user.team === undefined ? undefined : [user.team, user.age]) },
  });

export const idsOf = (entries: readonly { id: string }[]): string[] => entries.map(({ id }) => id);
