// Searches the control plane for bugs that need a crash, a network fault or a failing receiver. It needs no cluster.
//
//   [RUNS=20] node --test

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explore } from 'kvorum/testing';
import { ControlPlane } from './control-plane.js';

const dayMs = 86_400_000;
const settings = (name) => ({ name, webhookUrl: 'https://receiver.test/' });

/** Starts two instances and a receiver of webhooks, which drops repeats by their id, as a real one must. */
function start(world) {
  const received = new Map();
  const fetch = world.partner('receiver', (_, { headers, body }) => {
    received.set(headers['webhook-id'], JSON.parse(body));
    return new Response();
  });
  const call = world.service('plane', async (kv) => {
    const plane = await ControlPlane.open(kv);
    const stopWorkers = await plane.work(fetch, () => {});
    process.once('SIGTERM', () => stopWorkers().then(() => kv.close()));
    return plane;
  });
  return { call, received };
}

async function scenario(world) {
  const { call, received } = start(world);
  await call((plane) => plane.putTenant('acme', settings('Acme')));
  const apiKey = await call((plane) => plane.createApiKey('acme'));
  await call((plane) => plane.publish(apiKey, 'e1', 'hello'));

  await world.skip(2 * dayMs);
  await world.settle();
  const invoice = { day: '2027-03-02', events: 1, cents: 2 };
  const invoices = await call((plane) => plane.listInvoices('acme'));
  assert.deepEqual(invoices, [invoice, { day: '2027-03-03', events: 0, cents: 0 }]);
  assert.deepEqual(
    new Set(received.values()),
    new Set([
      { type: 'event', data: 'hello' },
      { type: 'invoice', data: invoice },
    ]),
  );

  // This event races with the deletion, so it may be refused.
  const publishOrRefuse = (plane) =>
    plane.publish(apiKey, 'e2', 'bye').catch((error) => {
      if (error.status !== 401) throw error;
    });
  await Promise.all([call(publishOrRefuse), call((plane) => plane.deleteTenant('acme'))]);
  await world.settle();
  await world.skip(180_000); // Its count in the rate limiter may outlive the deletion, until it expires.
  const entries = await world.kv.range().all();
  const left = entries.filter((entry) => `${entry.keyText} ${Buffer.from(entry.value)}`.match(/acme/i));
  assert.deepEqual(
    left.map(({ keyText }) => keyText),
    [],
  );
}

test('an event is delivered and billed once, and a deleted tenant leaves no key', async () => {
  const runs = process.env.RUNS ? Number(process.env.RUNS) : undefined;
  await explore(scenario, { runs, startDate: new Date('2027-03-01T12:00Z') });
});
