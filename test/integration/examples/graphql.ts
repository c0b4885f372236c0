// examples/graphql, with concurrent orders, a killed server and a killed leader.

import { afterEach, expect, test } from 'vitest';
import { currentLeader, untilPrints } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { numbers, type Rig } from './rig.js';

interface User {
  readonly spentCents: number;
  readonly orders: readonly { readonly cents: number }[];
}

interface Result {
  readonly data?: { user: User; placed: { cursor: string; orders: { cents: number; user: User }[] } };
  readonly errors?: readonly { readonly message: string }[];
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export function graphqlSuite(rig: Rig): void {
  let url = '';
  afterEach(() => rig.killAll());

  async function serverCommand(): Promise<string[]> {
    const [port] = await freePorts(1);
    url = `http://127.0.0.1:${port}/graphql`;
    return ['graphql/server.js', `${port}`];
  }
  const post = (query: string) =>
    fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ query }),
    });
  const send = async (query: string) => (await (await post(query)).json()) as Result;
  const open = (query: string) => fetch(`${url}/stream?query=${encodeURIComponent(query)}`);
  const retried = (query: string) =>
    until(async () => {
      const { data, errors } = await send(query);
      if (errors !== undefined) throw new Error(errors[0]?.message);
      return data;
    }, query);
  const place = (n: number) => retried(`mutation { placeOrder(user: "ada", id: "order-${n}-", cents: ${n}) { id } }`);

  /** Collects the results of a subscription until its connection ends. */
  async function collect(response: Response, results: Result[]): Promise<void> {
    let buffer = '';
    for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const events = (buffer + chunk).split('\n\n');
      buffer = events.pop() ?? '';
      results.push(...events.map((event) => JSON.parse(event.slice(event.indexOf('{'))) as Result));
    }
  }

  test('joins are consistent, and each order is stored and streamed once, across kills', async () => {
    const command = await serverCommand();
    const placed = (results: Result[]) => results.flatMap(({ data, errors }) => (errors || !data ? [] : [data.placed]));
    const results: Result[] = [];
    async function subscribe(): Promise<Response> {
      const cursor = placed(results).at(-1)?.cursor;
      const selection = '{ cursor orders { cents user { spentCents } } }';
      const response = await open(`subscription { placed(after: ${JSON.stringify(cursor ?? null)}) ${selection} }`);
      if (!response.ok) throw new Error(await response.text());
      return response;
    }

    const crashed = rig.crash(command, {}, { to: 'kvorum', marker: '"id":"order-2-"', request: 'delivered' });
    await retried('mutation { addUser(id: "ada", name: "Ada") { id } }');
    const interrupted = collect(await until(subscribe, 'a subscription'), results).catch(() => undefined);
    await place(1);
    await until(() => placed(results).length === 1, 'the first order');
    const second = place(2);
    await Promise.all([crashed, interrupted]);
    rig.start(command);
    await second;

    let isOrdering = true;
    const seen: User[] = [];
    const reading = (async () => {
      while (isOrdering) seen.push((await retried('{ user(id: "ada") { spentCents orders { cents } } }')).user);
    })();
    const { cluster } = rig.nodes;
    try {
      await Promise.all(
        [numbers(3, 11), numbers(12, 20)].map(async (list) => {
          for (const n of list) await place(n);
        }),
      );
    } finally {
      isOrdering = false;
      await reading;
    }
    expect(seen.map(({ spentCents }) => spentCents)).toEqual(
      seen.map(({ orders }) => sum(orders.map(({ cents }) => cents))),
    );

    const streaming = (async () => {
      while (placed(results).length < 25) await collect(await until(subscribe, 'a subscription'), results);
    })().catch(() => undefined);
    const leader = await currentLeader(rig.kv);
    await cluster.kill(leader);
    cluster.start(leader);
    for (const n of [...numbers(21, 25), 1, 2]) await place(n);
    await until(
      () => placed(results).length >= 25,
      'all orders',
      () => results,
    );

    const orders = placed(results).flatMap((each) => each.orders);
    const cents = orders.map((order) => order.cents);
    expect([...cents].sort((a, b) => a - b)).toEqual(numbers(1, 25));
    // Each order is joined with its user as of that order's commit.
    expect(orders.map(({ user }) => user.spentCents)).toEqual(cents.map((_, index) => sum(cents.slice(0, index + 1))));
    expect((await retried('{ user(id: "ada") { spentCents } }')).user.spentCents).toBe(sum(cents));
    await rig.killAll();
    await streaming;
  });

  test('bad requests get an error that names the cause', async () => {
    await untilPrints(rig.start(await serverCommand()), /listening/);
    await retried('mutation { addUser(id: "bo", name: "Bo") { id } }');
    const order = (id: string, cents: number) => `placeOrder(user: "bo", id: "${id}", cents: ${cents}) { id }`;
    await retried(`mutation { a: ${order('a', 1)} b: ${order('b', 1)} }`);
    expect(await retried('{ users(first: 1, after: "ada") { id orders(after: "a") { id } } }')).toEqual({
      users: [{ id: 'bo', orders: [{ id: 'b' }] }],
    });
    for (const [query, message] of [
      [`mutation { ${order('a', 2)} }`, 'was used with other input'],
      ['mutation { placeOrder(user: "none", id: "a", cents: 1) { id } }', 'there is no user none'],
      ['{ users(first: 101) { id } }', '100'],
      [`{ user(id: "bo") ${'{ orders { user '.repeat(10)}{ id }${' } }'.repeat(10)} }`, 'more than 1000 reads'],
    ] as const) {
      expect((await send(query)).errors?.[0]?.message).toContain(message);
    }
    expect((await post(' '.repeat(20_000))).status).toBe(413);
    for (const query of ['{', '{ users { id } }', 'subscription { placed(after: "x") { cursor } }']) {
      expect((await open(query)).status).toBe(400);
    }
  });
}
