// What the services know about each other: the schemas of their events, and where their addresses are listed.

import { log, service } from 'kvorum/kit';
import { z } from 'zod';

/** The options of shop.js. */
export const options = JSON.parse(process.env.SHOP_OPTIONS ?? '{}');

/**
 * How long the work and the address of a dead process stay assigned to it, and how long a call may take. A short time
 * shows recovery quickly. Without faults, a long one keeps a busy machine from looking like one.
 */
export const ttlMs = options.chaos ? 2_000 : 30_000;

/** The credit in every new account. */
export const welcomeCents = 500;

/** A payment of this size needs an approval. */
export const approvalCents = 6_000;

export const Id = z.string().regex(/^[\w-]{1,64}$/);
export const Amount = z.int().min(1).max(1_000_000);

export const userEvents = (kv) => log(kv, 'user/events/', { Registered: z.object({ user: Id }) });

export const orderEvents = (kv) =>
  log(kv, 'order/events/', {
    Placed: z.object({ order: Id, user: Id, sku: Id, count: Amount }),
    Completed: z.object({ order: Id, user: Id, cents: z.int() }),
  });

export const registry = (kv, name) => service(kv, `services/${name}/`);
