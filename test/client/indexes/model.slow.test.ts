// Runs concurrent writers, repairs, TTLs and faults against indexes. The model is the history of the records: it shows
// which records each query must and may return, and whether a write has created a duplicate.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { KvorumError, type Kvorum } from '../../../src/client/index.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { iterations } from '../../iterations.js';
import { idsOf, indexedUsers, plainUsers } from './fixture.js';

const emails = ['', 'a', 'a!', 'a!!1'];
const id = fc.constantFrom('1', '2', '!3', 'a/4', '5');
const team = fc.constantFrom('x', 'x', 'x', 'x!');
const age = fc.integer({ min: -2, max: 2 });
const action = fc.record({
  kind: fc.constantFrom('put', 'put', 'update', 'move', 'delete', 'plain put', 'plain delete', 'reindex'),
  id,
  otherId: id,
  value: fc.record({ email: fc.constantFrom(...emails), team: fc.option(team, { nil: undefined }), age }),
  ttlMs: fc.constantFrom(undefined, undefined, 1_000),
});
const round = fc.record({
  actions: fc.array(action, { minLength: 2, maxLength: 5 }),
  fault: fc.constantFrom('none', 'none', 'none', 'crash', 'partition'),
  faultAfterMs: fc.nat(3),
  query: fc.record({
    team,
    start: fc.constantFrom(-2, -1, 0),
    length: fc.constantFrom(0, 2, 3, 4, 5),
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 1, 2),
  }),
});
type Round = typeof round extends fc.Arbitrary<infer Value> ? Value : never;

const seen = new Set<string>();

/** A plain put bypasses the indexes if it is raw. Through a collection, it makes their queries fail. */
function perform(
  kv: Kvorum,
  isRaw: boolean,
  { kind, id, otherId, value, ttlMs }: Round['actions'][number],
): Promise<unknown> {
  const users = indexedUsers(kv);
  const calls = {
    put: () => users.put(id, value, { ttlMs }),
    update: () => users.update(id, (user) => user && { email: user.value.email, team: value.team, age: value.age }),
    move: () =>
      kv.transact(async (tx) => {
        await users.in(tx).delete(otherId);
        await users.in(tx).put(id, value, { ttlMs });
      }),
    delete: () => users.delete(id),
    'plain put': () =>
      isRaw
        ? kv.put(`users/${id}`, JSON.stringify({ ...value, note: 'raw' }), { ttlMs })
        : plainUsers(kv).put(id, value, { ttlMs }),
    'plain delete': () => plainUsers(kv).delete(id),
    reindex: () => users.reindex(),
  };
  return calls[kind]().catch((error: unknown) => {
    const isDuplicate = KvorumError.is(error) && error.details['reason'] === 'duplicate';
    if (isDuplicate) seen.add('a refused duplicate');
    else if (!isRaw && kind === 'reindex' && KvorumError.is(error) && error.details['reason'] === 'dropped') return;
    // An outage can outlast the lease of a short TTL.
    else if (ttlMs === undefined || !KvorumError.is(error, 'LEASE_NOT_FOUND')) throw error;
  });
}

async function injectFault(cluster: TestCluster, fault: Round['fault']): Promise<void> {
  const leader = await cluster.waitFor(() => cluster.leader);
  if (fault === 'crash') cluster.crash(leader);
  else
    cluster.partition(
      [leader],
      cluster.nodes.filter((node) => node !== leader),
    );
  await cluster.advance(2_500);
  if (fault === 'crash') cluster.restart(leader);
  else cluster.heal();
}

class Model {
  readonly users: ReturnType<typeof indexedUsers>;
  /** A repair has indexed the plain writes up to this revision. */
  repairedRevision = 0;
  checkedRevision = 0;

  readonly isRaw: boolean;

  constructor(kv: Kvorum, isRaw: boolean) {
    this.isRaw = isRaw;
    this.users = indexedUsers(kv);
  }

  isIndexed = ({ value, modRevision }) => value.note === undefined || modRevision <= this.repairedRevision;

  async check(query: Round['query']): Promise<void> {
    const range = this.users.range({ limit: 1 });
    await range.all();
    const latest = range.revision ?? 0;
    let before = await this.users.range({ revision: this.checkedRevision }).all();
    while (this.checkedRevision < latest) {
      const revision = ++this.checkedRevision;
      const records = await this.users.range({ revision }).all();
      await this.checkEmails(records, before, revision).catch(this.allowNotBuilt);
      await this.checkPages(records, revision, query).catch(this.allowNotBuilt);
      before = records;
    }
  }

  allowNotBuilt = (error: unknown): void => {
    if (this.isRaw || !KvorumError.is(error) || error.details['reason'] !== 'notBuilt') throw error;
    seen.add('a query that fails');
  };

  async checkEmails(records, before, revision: number): Promise<void> {
    for (const email of emails) {
      const holders = records.filter(({ value }) => value.email === email);
      const indexed = holders.filter(this.isIndexed);
      const found = await this.users.getBy('email', email, { revision });
      if (found !== undefined || indexed.length > 0) expect(idsOf(holders)).toContain(found?.id);
      const earlier = idsOf(before.filter(({ value }) => value.email === email));
      if (indexed.some(({ id }) => !earlier.includes(id))) expect(indexed).toHaveLength(1);
    }
  }

  async checkPages(records, revision: number, { team, start, length, reverse, limit }: Round['query']): Promise<void> {
    const selection = { equals: [team], start, end: start + length, reverse, limit } as const;
    let page = await this.users.page('team', { ...selection, revision });
    const found = idsOf(page.entries);
    while (page.next !== undefined) {
      expect(page.entries).toHaveLength(limit);
      page = await this.users.page('team', { ...selection, after: page.next });
      found.push(...idsOf(page.entries));
      seen.add('a second page');
    }
    const expected = records
      .filter(({ value }) => value.team === team && value.age >= start && value.age < selection.end)
      .filter((record) => this.isIndexed(record) || found.includes(record.id))
      .sort((a, b) => a.value.age - b.value.age);
    expect(found).toEqual(idsOf(reverse ? expected.reverse() : expected));
  }
}

async function runScenario(seed: number, rounds: Round[]): Promise<void> {
  await using cluster = await testCluster({ seed });
  const [kv, other] = [0, 1].map(() => cluster.client({ timeoutMs: 60_000 }));
  const model = new Model(kv, seed % 2 === 0);
  await model.users.put('1', { email: 'a' });
  for (const { actions, fault, faultAfterMs, query } of rounds) {
    const startRevision = model.checkedRevision;
    let pendingCount = actions.length;
    const calls = Promise.all(
      actions.map((one, at) => perform(at % 2 ? kv : other, model.isRaw, one).then(() => pendingCount--)),
    );
    await cluster.advance(faultAfterMs);
    if (fault !== 'none' && pendingCount > 0) seen.add(`a ${fault} during a call`);
    await Promise.all([calls, fault === 'none' || injectFault(cluster, fault)]);
    await model.check(query);
    if (actions.some(({ kind }) => kind === 'reindex')) model.repairedRevision = startRevision;
  }
  await cluster.waitFor(async () => (await kv.range().all()).every(({ leaseId }) => leaseId === 0));
  const { duplicates, removed } = await model.users.reindex();
  const values = (await model.users.range().all()).map(({ value }) => value);
  const repeated = emails.filter((email) => values.filter((value) => value.email === email).length > 1);
  expect(duplicates.map(({ key }) => key[0])).toEqual(repeated);
  expect(await kv.count({ prefix: 'users-by/' })).toBe(4 + values.length + values.filter((value) => value.team).length);
  if (removed > 0) seen.add('a stale entry');
  if (repeated.length > 0) seen.add('a reported duplicate');
  cluster.check();
}

test('at every revision, indexes agree with the records', async () => {
  const property = fc.property(fc.nat(1_000_000), fc.array(round, { minLength: 6, maxLength: 10 }), runScenario);
  await fc.assert(property, { numRuns: iterations(150, 15), endOnFailure: true });
  expect([...seen].sort()).toEqual([
    'a crash during a call',
    'a partition during a call',
    'a query that fails',
    'a refused duplicate',
    'a reported duplicate',
    'a second page',
    'a stale entry',
  ]);
});
