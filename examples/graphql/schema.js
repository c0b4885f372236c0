// The GraphQL schema and its resolvers. Every object keeps the revision at which it was read, and reads its
// related objects at that revision, so joins are consistent.

import { buildSchema } from 'graphql';
import { once } from 'kvorum/kit';
import { z } from 'zod';

export const schema = buildSchema(`
  type User { id: ID!, name: String!, spentCents: Float!, orders(first: Int! = 100, after: ID): [Order!]! }
  type Order { id: ID!, cents: Int!, user: User! }
  type Placed { cursor: String!, orders: [Order!]! }

  type Query { user(id: ID!): User, users(first: Int! = 100, after: ID): [User!]! }
  type Mutation { addUser(id: ID!, name: String!): User!, placeOrder(user: ID!, id: ID!, cents: Int!): Order! }
  type Subscription { placed(after: String): Placed! }
`);

const readsMax = 1_000;
const Id = z.string().regex(/^[\w-]{1,64}$/);
const Page = z.object({ first: z.int().min(1).max(100), after: Id.nullish() });
const User = z.object({ id: Id, name: z.string().max(256), spentCents: z.int() });
const Order = z.object({ id: Id, user: Id, cents: z.int().min(1) });

function parseCursor(cursor) {
  if (cursor === undefined || cursor === null) return undefined;
  if (!/^\d+(\.\d+)?$/.test(cursor)) throw new Error('after must be the cursor of an earlier result');
  const [revision, sub] = cursor.split('.').map(Number);
  return { revision, sub };
}

/** Returns a function that makes the root value of one request. */
export function resolvers(kv) {
  const users = kv.collection('app/users/', User);
  const orders = kv.collection('app/orders/', Order);
  const requests = once(kv, 'app/requests/');
  const currentRevision = async () => (await kv.getWithRevision('app/')).revision;

  /** The store at one revision. The schema has a cycle, so the number of reads needs a limit. */
  function snapshot(revision, budget = { reads: 0 }) {
    function options() {
      if (++budget.reads > readsMax) throw new Error(`the query needs more than ${readsMax} reads: select less`);
      return { revision };
    }
    async function page(collection, prefix, args) {
      const { first, after } = Page.parse(args);
      const range = { prefix, after: after ? prefix + after : undefined, limit: first, ...options() };
      return (await collection.range(range).all()).map(({ value }) => value);
    }
    const toOrder = (value) => ({ ...value, user: () => user(value.user) });
    const toUser = (value) => ({
      ...value,
      orders: async (args) => (await page(orders, `${value.id}/`, args)).map(toOrder),
    });
    async function user(id) {
      const entry = await users.get(Id.parse(id), options());
      return entry && toUser(entry.value);
    }
    return { user, users: async (args) => (await page(users, '', args)).map(toUser), toOrder };
  }

  function addUser({ id, name }) {
    const user = User.parse({ id, name, spentCents: 0 });
    return requests(`user/${id}`, user, async (tx) => {
      if (await users.in(tx).get(id)) throw new Error(`the user ${id} exists`);
      users.in(tx).put(id, user);
    });
  }

  function placeOrder(order) {
    const key = `${order.user}/${order.id}`;
    return requests(`order/${key}`, order, async (tx) => {
      const [user, existing] = await Promise.all([users.in(tx).get(order.user), orders.in(tx).get(key)]);
      if (user === undefined) throw new Error(`there is no user ${order.user}`);
      if (existing !== undefined) throw new Error(`the order ${key} exists`);
      orders.in(tx).put(key, order);
      users.in(tx).put(order.user, { ...user.value, spentCents: user.value.spentCents + order.cents });
    });
  }

  async function* placedIn(watch) {
    for await (const { revision, position, events } of watch) {
      const { toOrder } = snapshot(revision);
      const cursor = [position.revision, position.sub].filter((part) => part !== undefined).join('.');
      yield { placed: { cursor, orders: events.map(({ entry }) => toOrder(entry.value)) } };
    }
  }

  return (signal) => {
    const budget = { reads: 0 };
    const latest = async () => snapshot(await currentRevision(), budget);
    let shared;
    return {
      user: async ({ id }) => (await (shared ??= latest())).user(id),
      users: async (args) => (await (shared ??= latest())).users(args),
      async addUser(args) {
        await addUser(args);
        return (await latest()).user(args.id);
      },
      async placeOrder(args) {
        const order = Order.parse(args);
        await placeOrder(order);
        return (await latest()).toOrder(order);
      },
      async placed({ after }) {
        const watch = orders.watch({ startAfter: parseCursor(after), filter: 'puts', resync: false, signal });
        await watch.started;
        return placedIn(watch);
      },
    };
  };
}
