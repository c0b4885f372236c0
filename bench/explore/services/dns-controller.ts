// A controller that copies DNS records to a provider. Every instance registers under a lease and accepts changes.
// An elected leader watches the records, applies them, and saves its watch position for its successor.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Kvorum, Lease, Term, WatchOptions, WatchPosition } from '../../../src/client/index.js';
import { once } from '../../../src/kit/index.js';
import { callPartner, selectBug, supervise, withRetries } from './support.js';
import type { Service, World } from './world.js';

const bugs = [
  {
    id: 'checkpoint-before-apply',
    description: 'A consumer saves its position before it processes a message, so its successor skips the message.',
    source: 'https://github.com/confluentinc/librdkafka/issues/1122',
  },
  {
    id: 'no-checkpoint-starts-now',
    description: 'A consumer without a saved position starts at the end, and skips what its predecessor left undone.',
    source: 'https://github.com/allegro/hermes/issues/351',
  },
  {
    id: 'resync-keeps-deleted',
    description: 'Listing everything again after a broken watch does not remove what was deleted meanwhile.',
    source: 'https://github.com/kcp-dev/kcp/pull/4364',
  },
  {
    id: 'compaction-not-handled',
    description: 'A watcher retries a compacted revision instead of reading the current state.',
    source: 'https://github.com/cilium/cilium/pull/3011',
  },
  {
    id: 'checkpoint-during-resync',
    description: 'A position is saved while earlier work is unfinished, and a successor does not repeat that work.',
    source: 'https://github.com/bsm/sarama-cluster/issues/148',
  },
  {
    id: 'campaign-once',
    description: 'An instance that has lost the leadership never campaigns again, until no candidate is left.',
    source: 'https://github.com/Smana/runlore/pull/250',
  },
  {
    id: 'register-once',
    description: 'A service whose lease expired during an outage does not register again.',
    source: 'https://github.com/smallnest/rpcx/issues/420',
  },
] as const;

type BugId = (typeof bugs)[number]['id'];

interface DnsController {
  /** Sets the address of a name, or removes the name if there is no address. */
  change(requestId: string, name: string, address?: string): Promise<void>;
}

const prefix = 'records/';
const positionKey = 'controller/position';
const electionName = 'locks/controller';
const ttlMs = 5_000;

/** A DNS provider that rejects a request whose fencing token is lower than one it has seen. */
class Provider {
  readonly records = new Map<string, string>();
  #highestToken = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  list(token: number): Promise<string[]> {
    return callPartner(this.#world, 'list records', () => {
      this.#checkToken(token);
      return [...this.records.keys()];
    });
  }

  write(token: number, name: string, address: string | undefined): Promise<void> {
    return callPartner(this.#world, `set ${name} to ${address ?? 'nothing'}`, () => {
      this.#checkToken(token);
      if (address === undefined) this.records.delete(name);
      else this.records.set(name, address);
    });
  }

  #checkToken(token: number): void {
    if (token < this.#highestToken) throw new Error(`fencing token ${token} is outdated`);
    this.#highestToken = token;
  }
}

function startController(kv: Kvorum, provider: Provider, bug: BugId | undefined): DnsController {
  const instanceId = crypto.randomUUID();
  const applyOnce = once(kv, 'requests/');

  async function register(): Promise<void> {
    const announce = (lease: Lease): Promise<unknown> => kv.put(`instances/${instanceId}`, 'up', { lease });
    if (bug === 'register-once') await announce(await kv.lease({ ttlMs }));
    else await kv.keepAlive(announce, { ttlMs });
  }

  async function readStart(): Promise<WatchOptions> {
    const position = (await kv.get(positionKey))?.json<WatchPosition>();
    if (position !== undefined) return { startAfter: position, resync: bug !== 'compaction-not-handled' };
    return bug === 'no-checkpoint-starts-now' ? {} : { current: true };
  }

  async function removeRecordsExcept(names: ReadonlySet<string>, term: Term): Promise<void> {
    for (const name of await provider.list(term.token)) {
      if (!names.has(name)) await provider.write(term.token, name, undefined);
    }
  }

  async function follow(term: Term): Promise<void> {
    const listed = new Set<string>();
    for await (const batch of kv.watch({ ...(await readStart()), prefix, signal: term.signal })) {
      const isResync = batch.kind === 'resync';
      const savesEarly = bug === (isResync ? 'checkpoint-during-resync' : 'checkpoint-before-apply');
      const save = (): Promise<unknown> => kv.put(positionKey, JSON.stringify(batch.position), { guard: term });
      if (savesEarly) await save();
      if (batch.kind === 'resync' && batch.isFirst) listed.clear();
      for (const { keyText, entry } of batch.events) {
        const name = keyText.slice(prefix.length);
        if (isResync) listed.add(name);
        await provider.write(term.token, name, entry?.text());
      }
      if (batch.more) continue;
      if (isResync && bug !== 'resync-keeps-deleted') await removeRecordsExcept(listed, term);
      if (!savesEarly) await save();
    }
    throw new Error('the watch of the records has ended');
  }

  async function campaign(): Promise<void> {
    if (bug === 'campaign-once') {
      const term = await kv.lock(electionName, { ttlMs });
      await supervise(() => (term.isHeld ? follow(term) : term.release()));
    } else {
      await kv.lead(electionName, follow, { ttlMs });
    }
  }

  // The request id stops a delayed attempt from undoing a later change.
  async function change(requestId: string, name: string, address: string | undefined): Promise<void> {
    await applyOnce(requestId, { name, address: address ?? null }, (tx) => {
      if (address === undefined) tx.delete(prefix + name);
      else tx.put(prefix + name, address);
    });
  }

  void supervise(register);
  void supervise(campaign);
  return { change: (requestId, name, address) => withRetries(() => change(requestId, name, address)) };
}

async function changeRecords(world: World, bug: BugId | undefined): Promise<void> {
  const provider = new Provider(world);
  const call = world.service('dns-controller', (kv) => startController(kv, provider, bug));
  await sleep(1_000);
  await call((app) => app.change('r1', 'shop', '10.0.0.1'));
  await call((app) => app.change('r2', 'blog', '10.0.0.2'));
  await sleep(1_000);
  await call((app) => app.change('r3', 'blog'));
  await call((app) => app.change('r4', 'mail', '10.0.0.3'));
  await world.settle();
  assert.deepEqual(Object.fromEntries(provider.records), { shop: '10.0.0.1', mail: '10.0.0.3' });
  // The registration of a crashed instance may not have expired yet.
  assert.ok((await world.kv.count({ prefix: 'instances/' })) >= 2, 'an instance is not registered');
}

export const dnsController: Service = {
  name: 'dns-controller',
  bugs,
  scenario: (bugId) => (world) => changeRecords(world, selectBug(bugs, bugId)),
};
