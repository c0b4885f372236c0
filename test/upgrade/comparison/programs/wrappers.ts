// Calls with options, values, scopes, contexts and clients that an application has wrapped, frozen or copied.

import { z } from 'zod';
import type { TransactionScope } from '../../../../src/client/index.js';
import type { Program, Run } from '../run.js';
import { ordersOf, usersOf } from './samples.js';

type Wrapper = <T extends object>(value: T) => T;

const bind = (owner: object, field: unknown): unknown => (typeof field === 'function' ? field.bind(owner) : field);

/** As tracing libraries wrap an object. */
const bindingProxy: Wrapper = (value) =>
  new Proxy(value, { get: (target, name) => bind(target, Reflect.get(target, name)) });

/** Has the public members of an object and of its class, and nothing else. */
const facade: Wrapper = (value) => {
  const names = [value, Object.getPrototypeOf(value) as object].flatMap((one) => Object.getOwnPropertyNames(one));
  const members = names.filter((name) => !(name in {})).map((name) => [name, bind(value, Reflect.get(value, name))]);
  return Object.fromEntries(members) as typeof value;
};

const dataWrappers: Record<string, Wrapper> = {
  frozen: (value) => Object.freeze({ ...value }),
  inherited: (value) => Object.create(value) as typeof value,
  'without a prototype': (value) => Object.assign(Object.create(null) as object, value),
  'of a class': (value) => Object.assign(new (class Options {})(), value),
  'in a proxy': (value) => new Proxy(value, {}),
  'in a proxy that throws for in': (value) =>
    new Proxy(value, {
      has: () => {
        throw new Error('unexpected in');
      },
    }),
};

async function observeData(run: Run): Promise<void> {
  const kv = await run.connect();
  const users = usersOf(kv);
  await run.step('the first indexed put', () => users.put('ada', { email: 'ada' }));
  for (const [name, wrap] of Object.entries(dataWrappers)) {
    await run.step(`options ${name}`, () => kv.put('users/ada', '', wrap({ ifAbsent: true })));
    await run.step(
      `a compare ${name}`,
      async () => (await kv.txn(wrap({ compare: [wrap({ key: 'users/ada', exists: false })] }))).succeeded,
    );
    await run.step(`a record ${name}`, () => users.put('eve', wrap({ email: 'eve' }), wrap({ timeoutMs: 60_000 })));
  }
  await run.step('a getter among the options', async () => {
    let readCount = 0;
    await kv.put('a', 'b', Object.defineProperty({}, 'ifRevision', { enumerable: true, get: () => 0 * readCount++ }));
    return readCount;
  });
  await run.step('a subclass of Uint8Array', () => kv.put('a', new (class Bytes extends Uint8Array {})(3)));
  await run.step('an object as a value', () => kv.put('a', {} as string));
  await run.step('an aborted signal', () => users.put('ada', { email: 'ada' }, { signal: AbortSignal.abort() }));
  await run.step('an undefined condition', () => kv.put('a', 'b', { ifRevision: undefined }));
}

async function observeObjects(run: Run, name: string, wrap: Wrapper): Promise<void> {
  const kv = await run.connect();
  const users = usersOf(kv);
  const inScope = (call: (tx: TransactionScope) => unknown) => () => kv.transact((tx) => call(wrap(tx)));
  await run.step(`${name}, preparation`, () => users.put('bob', { email: 'bob' }));
  await run.step(
    `${name} of a scope, getBy`,
    inScope(async (tx) => (await users.in(tx).getBy('email', 'ada'))?.id),
  );
  await run.step(
    `${name} of a scope, put`,
    inScope((tx) => users.in(tx).put('bob', { email: 'bob2' })),
  );
  await run.step(
    `${name} of a scope, delete`,
    inScope((tx) => users.in(tx).delete('bob')),
  );
  await run.step(
    `${name} of a client, indexed put`,
    async () => void (await usersOf(wrap(kv)).put('eve', { email: 'eve' })),
  );

  const worker = await run.connectUntracked();
  await run.uncountedStep(`${name} of a client, task`, async () => {
    const queue = run.kit.task(wrap(worker), `${name}/tasks/`, { input: z.number() });
    await using _worker = queue.work((input, context) => (wrap(context).signal.aborted ? 0 : input + 1));
    return await (await queue.start(1, wrap({ at: worker.clock.wallMs() }))).result();
  });
  await run.uncountedStep(`${name} of a client, log`, async () => {
    const orders = ordersOf(run, wrap(worker), `${name}/orders/`);
    const signals: boolean[] = [];
    await using follower = orders.follow('sum', {
      Placed(_, context) {
        const copies = [{ ...context }, Object.create(context) as typeof context, wrap(context)];
        signals.splice(0, Infinity, ...copies.map(({ signal }) => signal instanceof AbortSignal));
      },
    });
    await follower.reached((await orders.publish({ type: 'Placed', data: 1 })).position);
    return signals;
  });
  await worker.close();
}

export const wrappers: Program = {
  name: 'wrappers',
  async run(run) {
    await observeData(run);
    await observeObjects(run, 'proxy', bindingProxy);
    await observeObjects(run, 'facade', facade);
  },
};
