// `GET /v1/locks`: the holders and waiters of locks. Locks are found through the keys of leases, so the cost does
// not depend on the size of the store.

import { z } from 'zod';
import { KvorumError } from '../../../base/errors.js';
import type { Entry } from '../../../client/index.js';
import { markHolders, parseContenders, type Contender } from '../../../client/internal.js';
import type { LeaseId } from '../../../kv/commands.js';
import { callParameters, integerSchema, keySchema } from '../parameters.js';
import { invalidArgumentError } from '../problem.js';
import { jsonReply, decodeUtf8, type Json } from '../reply.js';
import { defineRoute, type RouteContext } from '../route.js';
import { countSchema, openApiComponent } from '../schemas.js';

const leasesMax = 200;
const keysPerLeaseMax = 1_000;
const locksMax = 1_000;

/** How much may still be read. Any amount of other data can share the prefix of a lock's keys. */
interface ReadBudget {
  keyCount: number;
  bytes: number;
}

const requestBudget: Readonly<ReadBudget> = { keyCount: 10_000, bytes: 8 * 1_048_576 };
/** Each lock may read this much, even after earlier locks have used up the request's budget. */
const lockBudgetMin: Readonly<ReadBudget> = { keyCount: 100, bytes: 16_384 };

const contenderSchema = openApiComponent(
  'LockContender',
  z.object({
    key: z.string(),
    lease: countSchema,
    token: countSchema.describe('The fencing token.'),
    mode: z.string().describe('exclusive, shared, or "places N" for a semaphore. An election is exclusive.'),
    isHolder: z.boolean(),
  }),
);

const lockQueueSchema = openApiComponent(
  'LockQueue',
  z.object({
    name: z.string(),
    contenders: z.array(contenderSchema),
    isTooLarge: z
      .boolean()
      .describe('If true, too much data is stored below the name, and the contenders are not listed.'),
  }),
);

const lockListSchema = openApiComponent(
  'LockList',
  z.object({
    locks: z.array(lockQueueSchema),
    next: countSchema
      .nullable()
      .describe('Pass this as the parameter `after` to get the next page. Null on the last page.'),
  }),
);

export const lockListRoute = defineRoute({
  method: 'GET',
  path: '/v1/locks',
  operationId: 'listLocks',
  summary: 'List locks with their holders and waiters, oldest first',
  description:
    'Without name, lists the readable locks among the first 1,000 keys of each ordinary lease that the caller may see. A page covers up to 200 such leases, and a lock may be on several pages. A request reads about 10,000 keys or 8 MiB below the names of its locks.',
  parameters: {
    name: keySchema.optional().describe('Only this lock.'),
    after: integerSchema(0).optional().describe('The field `next` of the previous page.'),
    ...callParameters,
  },
  responses: { 200: { description: 'The locks.', schema: lockListSchema } },
  async handle(context) {
    const { name, after } = context.parameters;
    const budget = { ...requestBudget };
    if (name !== undefined) {
      const text = decodeUtf8(name);
      if (text === undefined) throw invalidArgumentError('name must be UTF-8, as the name of every lock is');
      if (after !== undefined) throw invalidArgumentError('name and after exclude each other; give one of them');
      return jsonReply({ locks: await readLock(context, text, budget), next: null });
    }
    const { names, next } = await findLockNames(context, after ?? 0);
    const locks: Json[] = [];
    for (const one of [...names].sort())
      locks.push(...(await readLock(context, one, budget).catch(emptyIfUnavailable)));
    return jsonReply({ locks, next });
  },
});

async function findLockNames(
  { backend, callOptions }: RouteContext,
  after: LeaseId,
): Promise<{ names: Set<string>; next: LeaseId | null }> {
  const scanLimits = { leaseKind: 'ordinary' } as const;
  const { leases, more } = await backend.query({ kind: 'leases', after, limit: leasesMax, scanLimits }, callOptions);
  const names = new Set<string>();
  for (const { leaseId, keyCount } of leases) {
    if (keyCount === 0) continue;
    // The list of leases was linearizable, so this node has applied at least that state.
    const consistency = { kind: 'serializable' } as const;
    const query = { kind: 'leaseKeys', leaseId, after: '', limit: keysPerLeaseMax, consistency } as const;
    const keys = await backend.query(query, callOptions).then((page) => page.keys, emptyIfUnavailable);
    const suffix = `/${leaseId.toString(16)}`;
    for (const one of keys) {
      const name = one.key.endsWith(suffix) ? decodeUtf8(one.key.slice(0, -suffix.length)) : undefined;
      if (name !== undefined) names.add(name);
    }
    if (names.size >= locksMax) return { names, next: leaseId };
  }
  return { names, next: more ? (leases.at(-1)?.leaseId ?? null) : null };
}

/** Leaves out a lease that has ended meanwhile, and what the caller may not read. */
function emptyIfUnavailable(error: unknown): never[] {
  if (KvorumError.is(error, 'LEASE_NOT_FOUND') || KvorumError.is(error, 'DENIED')) return [];
  throw error;
}

/** The lock, or nothing if it has no contenders. */
async function readLock(context: RouteContext, name: string, budget: ReadBudget): Promise<Json[]> {
  const contenders = await readContenders(context, `${name}/`, budget);
  // Keys do not sort by arrival, so a part of the wait queue would not show who holds the lock.
  if (contenders === undefined) return [{ name, contenders: [], isTooLarge: true }];
  const described = markHolders(contenders);
  return described.length === 0 ? [] : [{ name, contenders: described, isTooLarge: false }];
}

/** `undefined` if the keys below the prefix exceed the budget. */
function readContenders(
  { backend, callOptions, request }: RouteContext,
  prefix: string,
  budget: ReadBudget,
): Promise<readonly Contender[] | undefined> {
  budget.keyCount = Math.max(budget.keyCount, lockBudgetMin.keyCount);
  budget.bytes = Math.max(budget.bytes, lockBudgetMin.bytes);
  const options = { prefix, limit: budget.keyCount + 1, timeoutMs: callOptions.timeoutMs, signal: request.signal };
  return backend.withClient(callOptions.principal, async (client) => {
    const entries: Entry[] = [];
    for await (const entry of client.range(options)) {
      budget.keyCount--;
      budget.bytes -= entry.value.length;
      if (budget.keyCount < 0 || budget.bytes < 0) return undefined;
      entries.push(entry);
    }
    return parseContenders(prefix, entries);
  });
}
