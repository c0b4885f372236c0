// `kvorum lease`: manages leases from scripts. A lease outlives the command that created it.

import type { Command } from 'commander';
import { setTimeout as pause } from 'node:timers/promises';
import type { CallOptions, KvorumClient, LeaseReport } from '../../client/index.js';
import { leaseTimes } from '../../client/leases/lease-times.js';
import { inspectionMethod } from '../../client/usage/inspection.js';
import { escapeKey } from '../../base/escapes.js';
import { ownerColumns } from '../lease-owners.js';
import { runInterruptibly } from '../terminal/interruption.js';
import { addClientFlags, integerParser, parseTtl, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';

const idHelp = 'the lease ID, as printed by grant and list';
export const parseLeaseId = integerParser(1);

export function addLeaseCommands(program: Command): void {
  const lease = program.command('lease').description('manage leases, which delete their keys unless they are renewed');
  addListCommand(lease);
  addGrantCommand(lease);
  addKeepAliveCommand(lease);
  addRevokeCommand(lease);
  addKeysCommand(lease);
}

export const formatTtl = (timeMs: number): string => `${Math.ceil(timeMs / 1_000)}s`;

function addListCommand(lease: Command): void {
  addClientFlags(lease.command('list'))
    .description(
      'list the leases that you may use: ID, TTL, remaining time, number of keys and, for a TTL lease, "ttl", separated by tabs',
    )
    .option('--owners', 'add the user and the address of the last renewal, after the number of keys; needs root')
    .action(async (flags: ClientFlags & { readonly owners?: boolean }) => {
      const { leases, owners } = await withClient(flags, async (client) => {
        const leases = await listLeases(client, { timeoutMs: flags.timeout });
        const ids = flags.owners === true ? leases.map(({ id }) => id) : [];
        return { leases, owners: await client[inspectionMethod]().readLeaseOwners(ids) };
      });
      for (const report of leases) {
        const { id, ttlMs, remainingMs, keys, holdsTtlKeys } = report;
        const label = holdsTtlKeys ? ['ttl'] : [];
        const owner = flags.owners === true ? ownerColumns(owners.get(id)) : [];
        if (flags.json) await writeJson({ ...report, owner: owners.get(id) });
        else await writeLine([id, formatTtl(ttlMs), formatTtl(remainingMs), keys, ...owner, ...label].join('\t'));
      }
    });
}

async function listLeases(
  client: KvorumClient,
  options: CallOptions,
): Promise<(LeaseReport & { readonly holdsTtlKeys?: true })[]> {
  const leases = await client.leases(options);
  const ttlLeaseIds = await client[leaseTimes]().selectTtlLeases(
    leases.map(({ id }) => id),
    options,
  );
  return leases.map((lease) => (ttlLeaseIds.has(lease.id) ? { ...lease, holdsTtlKeys: true } : lease));
}

function addGrantCommand(lease: Command): void {
  addClientFlags(lease.command('grant'))
    .description('create a lease and print its ID, for use with put --lease')
    .argument('<ttl>', 'how long the lease lasts without renewal, such as 30s, 5m, 12h or 7d', parseTtl)
    .action(async (ttlMs: number, flags: ClientFlags) => {
      const id = await withClient(flags, (client) => client.grantLease({ ttlMs, timeoutMs: flags.timeout }));
      if (flags.json) await writeJson({ id, ttlMs });
      else await writeLine(String(id));
    });
}

function addKeepAliveCommand(lease: Command): void {
  addClientFlags(lease.command('keep'))
    .alias('keep-alive')
    .description('keep a lease alive until Ctrl-C')
    .argument('<id>', idHelp, parseLeaseId)
    .option('--once', 'renew the lease once and exit')
    .action(async (id: number, flags: ClientFlags & { readonly once?: boolean }) => {
      await withClient(flags, (client) => keepAlive(client, id, flags));
    });
}

async function keepAlive(
  client: KvorumClient,
  id: number,
  flags: ClientFlags & { readonly once?: boolean },
): Promise<void> {
  await runInterruptibly(async ({ signal }) => {
    let timeoutMs = flags.timeout;
    for (;;) {
      await client.keepLeaseAlive(id, { timeoutMs, signal });
      const report = (await client.leases({ timeoutMs, signal })).find((one) => one.id === id);
      // The lease has expired since the renewal. The next renewal reports that.
      if (report === undefined) continue;
      const { ttlMs } = report;
      if (flags.json) await writeJson({ id, ttlMs });
      else await writeLine(`lease ${id} expires in ${formatTtl(ttlMs)}`);
      if (flags.once) return;
      // Keep retrying for as long as the lease may still be alive.
      timeoutMs = ttlMs;
      await pause(ttlMs / 3, undefined, { signal });
    }
  });
}

function addRevokeCommand(lease: Command): void {
  addClientFlags(lease.command('revoke'))
    .description('revoke a lease and delete its keys; prints how many were deleted')
    .argument('<id>', idHelp, parseLeaseId)
    .action(async (id: number, flags: ClientFlags) => {
      const options = { timeoutMs: flags.timeout };
      const deleted = await withClient(flags, (client) => client.revokeLease(id, options));
      if (flags.json) await writeJson({ deleted });
      else await writeLine(`deleted ${deleted}`);
    });
}

function addKeysCommand(lease: Command): void {
  addClientFlags(lease.command('keys'))
    .description('list the keys attached to a lease')
    .argument('<id>', idHelp, parseLeaseId)
    .action(async (id: number, flags: ClientFlags) => {
      const options = { timeoutMs: flags.timeout };
      const keys = await withClient(flags, (client) => client.leaseKeys(id, options));
      for (const key of keys) {
        if (flags.json) await writeJson({ key });
        else await writeLine(escapeKey(Buffer.from(key)));
      }
    });
}
