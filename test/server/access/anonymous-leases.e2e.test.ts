// What happens to anonymous clients' leases when client certificates become required.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { commandLevels } from '../../../src/kv/format-level.js';
import { LeaseTable } from '../../../src/kv/tables/leases.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import type { NodeEvent } from '../../../src/server/events.js';
import {
  AnonymousLeaseRevoker,
  type AnonymousLeaseRevokerOptions,
} from '../../../src/server/access/anonymous-leases.js';
import { systemEntropy } from '../../../src/server/platform.js';
import { startServer, type RunningServer } from '../../../src/embedded/index.js';
import { NodeDisk } from '../../../src/storage/disk/node-disk.js';
import { decodeClientCommand } from '../../../src/wire/commands/command-codec.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { ManualTimers } from '../../fake-time.js';
import { freePorts } from '../../ports.js';
import { waitTimeoutMs, until } from '../../waiting.js';

const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-anonymous-'));
  closers.push(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

test('anonymous leases are revoked with their keys, and those of users stay', async () => {
  const directory = newDirectory();
  const certs = join(directory, 'certs');
  mkdirSync(certs);
  const ca = caOf();
  const { cert, key } = issued(ca, 'node/n1', { hosts: ['127.0.0.1'] });
  const files = { 'ca.crt': ca.pem, 'node-n1.crt': cert, 'node-n1.key': key };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(certs, name), text);
  const [port = 0] = await freePorts(1);
  const endpoints = [`127.0.0.1:${port}`];
  const start = (clients: string): Promise<RunningServer> => {
    const members = [{ id: 'n1', address: endpoints[0] }];
    const cluster = parseClusterConfig({ name: 'shop', tls: { folder: certs, clients }, members }, 'test');
    const dataDirectory = join(directory, 'n1');
    return startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'silent' });
  };
  const before = await start('none');
  const tls = issued(ca, 'user/orders');
  for (const [name, proof] of Object.entries({ orders: tls, anybody: { ca: ca.pem } })) {
    await using client = await connect({ endpoints, tls: proof, timeoutMs: waitTimeoutMs });
    await client.put(name, 'here', { lease: await client.grantLease({ ttlMs: 3_600_000 }) });
  }
  await before.stop();
  const after = await start('required');
  closers.push(() => after.stop());
  await using client = await connect({ endpoints, tls, timeoutMs: waitTimeoutMs });
  await until(async () => (await client.get('anybody')) === undefined, 'the anonymous lease to end');
  expect((await client.get('orders'))?.text()).toBe('here');
  expect(await client.leases()).toHaveLength(1);
});

interface Bench {
  readonly reported: NodeEvent[];
  /** The kinds of the requests sent to the leader. */
  readonly requested: string[];
  readonly table: LeaseTable;
  readonly poll: () => void;
  readonly leases: AnonymousLeaseRevoker;
}

/** A leader with three ordinary leases, two of them anonymous, and an anonymous TTL lease that must stay. */
function bench(directory: string, allowsAnonymous: boolean, facts: { level?: number; role?: string } = {}): Bench {
  const { level = commandLevels.principal, role = 'leader' } = facts;
  const table = new LeaseTable();
  for (const id of [1, 2, 3]) table.grant(id, 1_000, 0, id === 2 ? 'kvorum://shop/user/orders' : undefined);
  table.grant(9, 1_000, 0, undefined, true);
  const requested: string[] = [];
  const reported: NodeEvent[] = [];
  const timers = new ManualTimers();
  const stateMachine = { formatLevel: level, appliedTerm: 3, clusterTimeMs: 5 };
  const leases = new AnonymousLeaseRevoker({
    entropy: systemEntropy,
    timers,
    report: (event: NodeEvent) => void reported.push(event),
    disk: new NodeDisk(directory),
    node: {
      raft: { leaderId: 'n1', role, currentTerm: 3 },
      stateMachine: { ...stateMachine, leasesAfter: (id: number, limit: number) => table.leasesAfter(id, limit) },
      localRequests: {
        handleRequest: (_caller: unknown, { command }: { command: Uint8Array }) => {
          const { operation } = decodeClientCommand(command);
          requested.push(operation.kind);
          if (operation.kind === 'revokeLease') table.remove([operation.leaseId]);
        },
      },
    },
    allowsAnonymous,
  } as unknown as AnonymousLeaseRevokerOptions);
  return { reported, requested, table, poll: () => timers.fireNewest(), leases };
}

test('the log warns in advance, and the leases are revoked once', () => {
  const directory = newDirectory();
  const open = bench(directory, true);
  open.poll();
  open.leases.warnBeforeRestart();
  expect(open.reported).toEqual([{ kind: 'anonymousLeasesEnd', leases: 2, isAtRestart: true }]);
  const follower = bench(directory, false, { role: 'follower' });
  follower.poll();
  expect([follower.reported.length, follower.requested]).toEqual([1, []]);
  const closed = bench(directory, false);
  expect(closed.reported).toEqual([{ kind: 'anonymousLeasesEnd', leases: 2, isAtRestart: false }]);
  expect(closed.requested).toEqual([]);
  closed.poll();
  expect(closed.requested).toEqual(['revokeLease', 'revokeLease', 'closeSession']);
  closed.poll();
  // A lease without an owner was now granted to an authenticated caller.
  closed.table.grant(4, 1_000, 0, undefined);
  closed.poll();
  expect([closed.reported.length, closed.requested.length]).toEqual([1, 3]);
});

test('no lease is revoked if certificates were always required, or if leases have no owners yet', () => {
  const directory = newDirectory();
  const always = bench(directory, false);
  always.poll();
  expect([always.reported, always.requested]).toEqual([[], []]);
  bench(directory, true);
  const early = bench(directory, false, { level: commandLevels.principal - 1 });
  early.poll();
  const raised = bench(directory, false);
  raised.poll();
  expect([early, raised].flatMap(({ reported, requested }) => [...reported, ...requested])).toEqual([]);
});
