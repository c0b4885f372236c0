// Runs some searches of `explore` with the build that is its argument, and prints their results as JSON.

import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Kvorum } from '../../../../src/client/index.js';
import type * as Testing from '../../../../src/testing/index.js';
import type { ExploreOptions, Scenario } from '../../../../src/testing/index.js';

const url = pathToFileURL(createRequire(join(process.argv[2] ?? '', 'package.json')).resolve('kvorum/testing'));
const { explore, testCluster } = (await import(url.href)) as typeof Testing;

const creditInTwoWrites = async (kv: Kvorum): Promise<void> => {
  if (await kv.get('seen/p1')) return;
  await kv.put('seen/p1', 'yes');
  await kv.increment('balance', 500);
};

const creditAtomically = (kv: Kvorum): Promise<void> =>
  kv.transact(async (tx) => {
    if (await tx.get('seen/p1')) return;
    tx.put('seen/p1', 'yes');
    tx.increment('balance', 500);
  });

const wallet =
  (credit: (kv: Kvorum) => Promise<void>): Scenario =>
  async (world) => {
    await world.service('wallet', (kv) => ({ onPayment: () => credit(kv) }))((service) => service.onPayment());
    await world.settle();
    assert.equal((await world.kv.get('balance'))?.text(), '500');
  };

function search(scenario: Scenario, options: ExploreOptions = {}): Promise<string> {
  return explore(scenario, { log: () => undefined, ...options }).then(
    (result) => `passes with ${Object.keys(result).sort().join()}`,
    (error: Error) => `${error.name} with ${Object.keys(error).sort().join()}`,
  );
}

async function observeGlobals(): Promise<object> {
  const storage = new AsyncLocalStorage<string>();
  const outsideDate = new Date();
  const seen: Record<string, unknown> = {};
  const start = (kv: Kvorum) => async (): Promise<void> => {
    await kv.put('a', '');
    seen['year'] = new Date().getUTCFullYear();
    seen['isDate'] = outsideDate instanceof Date;
    seen['hasSameConstructor'] = outsideDate.constructor === Date;
    seen['isSubclass'] = new (class Deadline extends Date {})() instanceof Date;
    seen['context'] = await storage.run(
      'request',
      () => new Promise((resolve) => setImmediate(() => resolve(storage.getStore()))),
    );
    seen['uuidLength'] = crypto.randomUUID().length;
  };
  const verdict = await search(
    (world) => world.service('probe', (kv) => ({ probe: start(kv) }))(({ probe }) => probe()),
    { runs: 1 },
  );
  return { verdict, ...seen };
}

const faults = [{ kind: 'crashAfter', at: 'wallet: put seen/*', nth: 1 }] as const;
const results = {
  bug: await search(wallet(creditInTwoWrites)),
  replay: await search(wallet(creditInTwoWrites), { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults } }),
  correct: await search(wallet(creditAtomically), { runs: 30 }),
  unknownOption: await search(wallet(creditAtomically), { rusn: 1 } as object),
  globals: await observeGlobals(),
  isRealTimeAfterwards: Math.abs(Date.now() - performance.timeOrigin - performance.now()) < 60_000,
};
const cluster = await testCluster();
const testClusterYear = new Date(cluster.client().clock.wallMs()).getUTCFullYear();
await cluster.close();
console.log(JSON.stringify({ ...results, testClusterYear }));
