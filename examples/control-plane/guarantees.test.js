// Checks the guarantees that need many calls or many days, on a cluster in virtual time.
//
//   node --test

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testCluster } from 'kvorum/testing';
import { ControlPlane } from './control-plane.js';

const hourMs = 3_600_000;
const ignore = () => {};
const startCluster = () => testCluster({ nodes: 1, startDate: new Date('2027-03-01T12:00Z') });

/** Creates a tenant, and returns its API key. */
async function addTenant(plane, id, settings) {
  await plane.putTenant(id, { name: id, webhookUrl: `https://${id}.test/`, ...settings });
  return plane.createApiKey(id);
}

test('each tenant has its own rate limit, across instances', async () => {
  await using cluster = await startCluster();
  const first = await ControlPlane.open(cluster.client());
  const second = await ControlPlane.open(cluster.client());
  const acme = await addTenant(first, 'acme', { callsPerMinute: 2 });
  await first.publish(acme, 'e1', null);
  await second.publish(acme, 'e2', null);
  await assert.rejects(second.publish(acme, 'e3', null), { status: 429, headers: { 'retry-after': 60 } });
  await second.publish(await addTenant(first, 'globex', { callsPerMinute: 1 }), 'e1', null);
});

test("a small tenant's webhook overtakes a large tenant's backlog", async () => {
  await using cluster = await startCluster();
  const plane = await ControlPlane.open(cluster.client());
  const [large, small] = [await addTenant(plane, 'large'), await addTenant(plane, 'small')];
  for (let event = 0; event < 30; event++) await plane.publish(large, `e${event}`, null);
  await plane.publish(small, 'e0', null);

  const urls = [];
  await plane.work(async (url) => (urls.push(url), new Response()), ignore);
  await cluster.waitFor(() => urls.length === 31);
  assert.ok(urls.indexOf('https://small.test/') <= 4);
});

test('a webhook reaches a receiver that was down for 16 hours', async () => {
  await using cluster = await startCluster();
  const plane = await ControlPlane.open(cluster.client());
  let status = 503;
  const delivered = [];
  await plane.work(async (_, { body }) => {
    if (status === 200) delivered.push(JSON.parse(body).type);
    return new Response(null, { status });
  }, ignore);
  await plane.publish(await addTenant(plane, 'acme'), 'e1', null);
  for (let hour = 0; hour < 30; hour++) {
    if (hour === 16) status = 200;
    await cluster.advance(1_000);
    await cluster.skip(hourMs);
  }
  assert.ok(delivered.includes('event'));
});

test('each night without a worker gets its own invoice', async () => {
  await using cluster = await startCluster();
  const plane = await ControlPlane.open(cluster.client());
  const apiKey = await addTenant(plane, 'acme');
  for (const events of [['a'], [], ['b', 'c']]) {
    for (const id of events) await plane.publish(apiKey, id, null);
    await cluster.skip(24 * hourMs);
  }
  await plane.work(async () => new Response(), ignore);
  await cluster.waitFor(async () => (await plane.listInvoices('acme')).length === 3);
  assert.deepEqual(await plane.listInvoices('acme'), [
    { day: '2027-03-02', events: 1, cents: 2 },
    { day: '2027-03-03', events: 0, cents: 0 },
    { day: '2027-03-04', events: 2, cents: 4 },
  ]);
});

test('the listing searches, counts and pages', async () => {
  await using cluster = await startCluster();
  const plane = await ControlPlane.open(cluster.client());
  for (const name of ['Acorn', 'Globex', 'ACME', 'Ace']) await addTenant(plane, name.toLowerCase(), { name });
  const first = await plane.listTenants({ search: 'aC', limit: 2 });
  await plane.deleteTenant('ace');
  const second = await plane.listTenants({ search: 'aC', limit: 2, after: first.next });
  const summary = ({ count, tenants }) => [count, ...tenants.map(({ name }) => name)];
  assert.deepEqual(summary(first), [3, 'Ace', 'ACME']);
  assert.deepEqual(summary(second), [3, 'Acorn']);
  assert.deepEqual(summary(await plane.listTenants()), [3, 'ACME', 'Acorn', 'Globex']);
});
