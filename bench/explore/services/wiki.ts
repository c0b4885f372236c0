// A wiki that edits a page under a lock. Each version is an immutable object in an object store, a key names the
// current version, and a CDN serves a copy of it. Share links are keys with a TTL.

import assert from 'node:assert/strict';
import type { Kvorum, Lock } from '../../../src/client/index.js';
import { callPartner, selectBug, withRetries } from './support.js';
import type { Service, World } from './world.js';

const bugs = [
  {
    id: 'unguarded-write',
    description: 'A holder that has lost its lock without noticing overwrites the work of the next holder.',
    source: 'https://github.com/awslabs/amazon-dynamodb-lock-client/issues/1',
  },
  {
    id: 'no-fencing-token',
    description: 'Writes to another system carry no fencing token, so it accepts those of an earlier lock holder.',
    source: 'https://github.com/bsm/redislock/issues/93',
  },
  {
    id: 'cleanup-after-unknown-commit',
    description: 'Any error of a commit deletes the new files, although the commit may have been applied.',
    source: 'https://github.com/duckdb/duckdb-iceberg/pull/1120',
  },
  {
    id: 'inconclusive-commit-check',
    description: 'A check that does not confirm an uncertain commit is taken as proof that the commit failed.',
    source: 'https://github.com/apache/iceberg/pull/3717',
  },
  {
    id: 'publish-lost-after-commit',
    description: 'Nothing repeats the notification of another system if the process stops right after its commit.',
    source: 'https://github.com/kbastani/event-sourcing-microservices-example/issues/28',
  },
  {
    id: 'ttl-set-separately',
    description: 'A key is created in one request and given its TTL in another, so it can stay for ever.',
    source: 'https://github.com/gzigzigzeo/sidekiq-grouping/pull/23',
  },
] as const;

type BugId = (typeof bugs)[number]['id'];

/** The current version of the page, and the ids of the edits that it contains. */
interface Head {
  readonly object: string;
  readonly edits: readonly string[];
}

interface Wiki {
  append(editId: string, line: string): Promise<void>;
  share(linkId: string): Promise<void>;
}

const headKey = 'pages/home';
const lockTtlMs = 5_000;
const linkTtlMs = 3_600_000;

/** An object store, and a CDN that ignores an upload whose fencing token is lower than one it has seen. */
class Partners {
  readonly objects = new Map<string, readonly string[]>();
  published: readonly string[] = [];
  #highestToken = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  async readObject(name: string): Promise<readonly string[]> {
    const lines = await callPartner(this.#world, 'read object', () => this.objects.get(name));
    if (lines === undefined) throw new Error(`object ${name} not found`);
    return lines;
  }

  async writeObject(name: string, lines: readonly string[]): Promise<void> {
    await callPartner(this.#world, 'write object', () => this.objects.set(name, lines));
  }

  async deleteObject(name: string): Promise<void> {
    await callPartner(this.#world, 'delete object', () => this.objects.delete(name));
  }

  async publish(lines: readonly string[], token: number | undefined): Promise<void> {
    await callPartner(this.#world, `publish ${lines.join(', ')}`, () => {
      if (token !== undefined && token < this.#highestToken) return;
      this.#highestToken = token ?? this.#highestToken;
      this.published = lines;
    });
  }
}

function startWiki(kv: Kvorum, partners: Partners, bug: BugId | undefined): Wiki {
  async function readHead(): Promise<Head | undefined> {
    return (await kv.get(headKey, { timeoutMs: 2_000 }))?.json<Head>();
  }

  async function commit(head: Head, lock: Lock): Promise<void> {
    const fence = bug === 'unguarded-write' ? { guard: null } : { guard: lock };
    try {
      await kv.put(headKey, JSON.stringify(head), { ...fence, timeoutMs: 2_000 });
    } catch (error) {
      // The write may have been applied, so the correct service keeps the object.
      if (bug === 'cleanup-after-unknown-commit') await partners.deleteObject(head.object);
      if (bug === 'inconclusive-commit-check') {
        const current = await readHead().catch(() => undefined);
        if (current?.object !== head.object) await partners.deleteObject(head.object);
      }
      throw error;
    }
  }

  async function append(editId: string, line: string, lock: Lock): Promise<void> {
    const token = bug === 'no-fencing-token' ? undefined : lock.token;
    const head = await readHead();
    const lines = head === undefined ? [] : await partners.readObject(head.object);
    const edits = head?.edits ?? [];
    if (edits.includes(editId)) {
      if (bug !== 'publish-lost-after-commit') await partners.publish(lines, token);
      return;
    }
    const object = crypto.randomUUID();
    await partners.writeObject(object, [...lines, line]);
    await commit({ object, edits: [...edits, editId] }, lock);
    await partners.publish([...lines, line], token);
  }

  async function share(linkId: string): Promise<void> {
    const key = `links/${linkId}`;
    const expiry = bug === 'ttl-set-separately' ? {} : { ttlMs: linkTtlMs };
    const created = await kv.txn({
      compare: [{ key, exists: false }],
      success: [{ put: key, value: headKey, ...expiry }],
    });
    if (bug === 'ttl-set-separately' && created.succeeded) await kv.setTtl(key, linkTtlMs);
  }

  return {
    append: (editId, line) =>
      withRetries(() => kv.withLock('locks/home', (lock) => append(editId, line, lock), { ttlMs: lockTtlMs })),
    share: (linkId) => withRetries(() => share(linkId)),
  };
}

async function editPage(world: World, bug: BugId | undefined): Promise<void> {
  const partners = new Partners(world);
  const call = world.service('wiki', (kv) => startWiki(kv, partners, bug));
  const lines = ['one', 'three', 'two'];
  await call((app) => app.append('e1', 'one'));
  await Promise.all([call((app) => app.append('e2', 'two')), call((app) => app.append('e3', 'three'))]);
  await call((app) => app.share('review'));
  await world.settle();
  const head = (await world.kv.get(headKey))?.json<Head>();
  const stored = partners.objects.get(head?.object ?? '') ?? [];
  assert.deepEqual([...stored].sort(), lines);
  assert.deepEqual(partners.published, stored);
  assert.notEqual((await world.kv.getTtl('links/review'))?.remainingMs, null, 'the link never expires');
}

export const wiki: Service = {
  name: 'wiki',
  bugs,
  scenario: (bugId) => (world) => editPage(world, selectBug(bugs, bugId)),
};
