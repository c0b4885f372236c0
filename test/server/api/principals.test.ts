// Principals in the log. The leader and all other members must see the same principal, and a node that does
// not know yet whether principals are logged must not propose a write without one.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import type { ClientOperation, CommandResult } from '../../../src/kv/commands.js';
import { commandLevels, currentFormatSupport } from '../../../src/kv/format-level.js';
import { LeaseTable } from '../../../src/kv/tables/leases.js';
import { anonymousPrincipal, toPrincipal, type Principal } from '../../../src/server/api/caller.js';
import { packEntries, withPrincipal } from '../../../src/server/api/entry-batches.js';
import {
  buildLeaseKeysResponse,
  buildLeasesResponse,
  type LeaseSource,
} from '../../../src/server/api/lease-responses.js';
import { checkPrincipalLevel } from '../../../src/server/api/level-check.js';
import type { ProposalBatch, PendingWrite } from '../../../src/server/api/proposals.js';
import { Requests, type RequestsOptions } from '../../../src/server/api/requests.js';
import type { LeaseKeysRequest, LeasesRequest } from '../../../src/wire/clients/requests.js';
import { decodeClientCommand, encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { decodeEntryPayload, encodeEntryPayload } from '../../../src/wire/commands/entry-codec.js';
import { entryLimits } from '../../../src/wire/limits.js';
import { bytes, command, put } from '../../kv/helpers.js';
import { createProposals } from './create-proposals.js';
import { FakeCaller } from './websocket-world.js';
import { openAccess } from './open-access.js';

const ada = toPrincipal({ cluster: 'shop', kind: 'user', name: 'ada' });
const times = { clusterTimeMs: 1, wallTimeMs: 1 };
const level = commandLevels.principal;

function writeOf(principal: Principal, operation: ClientOperation = put('a', '1')): PendingWrite {
  const caller = new FakeCaller();
  caller.principal = principal;
  const encoded = encodeCommand(command(operation, 1));
  return {
    caller,
    requestId: 1,
    encodedCommand: encoded,
    command: decodeClientCommand(encoded),
    arrivedMs: 0,
    timeoutMs: 1_000,
  };
}

function batchesOf(formatLevel: number, writes: readonly PendingWrite[]): ProposalBatch[] {
  const proposals = createProposals();
  for (const write of writes) expect(proposals.add(write)).toBe(true);
  const batches: ProposalBatch[] = [];
  while (proposals.hasQueuedWrites) {
    const taken = proposals.takeBatches(formatLevel, () => times);
    proposals.drop(taken, () => undefined);
    batches.push(...taken);
  }
  expect([proposals.pendingCommandCount, proposals.pendingBytes]).toEqual([0, 0]);
  return batches;
}

describe('proposed writes', () => {
  test('carry the principal of their caller, identically on the leader and in the log', () => {
    const [batch] = batchesOf(level, [writeOf(anonymousPrincipal), writeOf(ada)]);
    const own = batch?.writes.map((write) => write.command);
    expect(own?.map(({ principal }) => principal)).toEqual([undefined, 'kvorum://shop/user/ada']);
    const read = decodeEntryPayload(batch?.payload ?? new Uint8Array(), currentFormatSupport).commands;
    expect(JSON.stringify(read)).toBe(JSON.stringify(own));
  });

  test('carry no principal below the format level that supports it', () => {
    const write = writeOf(ada);
    const [batch] = batchesOf(level - 1, [write]);
    expect(batch?.payload).toEqual(encodeEntryPayload(times, level - 1, [write.encodedCommand]));
    expect(batch?.writes[0]?.command.principal).toBeUndefined();
  });

  test('are unchanged and not copied for anonymous callers', () => {
    const write = writeOf(anonymousPrincipal);
    const [batch] = batchesOf(level, [write]);
    expect(batch?.writes[0]).toBe(write);
    expect(batch?.payload).toEqual(encodeEntryPayload(times, level, [write.encodedCommand]));
  });

  test('are packed into entries with space for their principals', () => {
    // Four fit by their bytes alone.
    const value = 'x'.repeat(entryLimits.bytesMax / 4 - 80);
    const writes = (principal: Principal): PendingWrite[] =>
      Array.from({ length: 8 }, () => writeOf(principal, put('a', value)));
    const sizes = (principal: Principal): number[] =>
      packEntries(writes(principal).map(withPrincipal), level, () => times).map((batch) => batch.writes.length);
    expect(sizes(anonymousPrincipal)).toEqual([4, 4]);
    const long = toPrincipal({ cluster: 'c'.repeat(64), kind: 'user', name: 'u'.repeat(64) });
    expect(sizes(long)).toEqual([3, 3, 2]);
  });
});

describe('a new leader that has not applied all that was committed', () => {
  const rejection = (principal: Principal, formatLevel: number, isNewest: boolean): string | undefined =>
    checkPrincipalLevel({ principal }, formatLevel, isNewest, currentFormatSupport)?.code;

  test('rejects authenticated writes while its own level has no principals', () => {
    expect(rejection(ada, level - 1, false)).toBe('UNAVAILABLE');
    expect(rejection(ada, level - 1, true)).toBeUndefined();
    expect(rejection(ada, level, false)).toBeUndefined();
    expect(rejection(anonymousPrincipal, level - 1, false)).toBeUndefined();
  });
});

describe('a write that is denied', () => {
  const responseTo = (operation: ClientOperation, result: Partial<CommandResult> = {}): unknown => {
    const requests = new Requests({ access: openAccess } as RequestsOptions);
    const write = writeOf(ada, operation);
    requests.respondToWrite(write, { code: 'DENIED', revision: 7, count: 0, ...result } as CommandResult);
    return (write.caller as FakeCaller).responses[0];
  };
  const underLease = { kind: 'put', key: 'a', value: bytes('1'), leaseId: 5 } as const;
  const transaction = { kind: 'transaction', compare: [], success: [put('b', '1'), underLease], failure: [] };

  test('for its session has an unknown outcome, because of earlier attempts', () => {
    const unknown = { kind: 'error', code: 'DENIED', outcome: 'unknown' };
    const keep = { kind: 'keepLeases', leaseIds: [5] } as const;
    for (const operation of [put('a', '1'), keep, transaction as ClientOperation]) {
      expect(responseTo(operation)).toMatchObject(unknown);
    }
  });

  test('for a lease names it, and has no effect', () => {
    const none = { kind: 'error', code: 'DENIED', outcome: 'none' };
    for (const operation of [underLease, { kind: 'revokeLease', leaseId: 5 } as const]) {
      const message = expect.stringContaining('lease 5, or the session, belongs to another client identity') as string;
      expect(responseTo(operation)).toMatchObject({ ...none, message });
    }
    const message = expect.stringMatching(/^lease 5 belongs to another client identity/) as string;
    const refused = { count: 1, path: '\x01' };
    expect(responseTo(transaction as ClientOperation, refused)).toMatchObject({ ...none, message });
  });

  test('is not retryable', () => {
    expect(new KvorumError('DENIED', 'x').retryable).toBe(false);
  });
});

describe('leases', () => {
  const table = new LeaseTable();
  const bob = toPrincipal({ cluster: 'shop', kind: 'user', name: 'bob' });
  const ownerOf = (principal: Principal): string | undefined =>
    principal === anonymousPrincipal ? undefined : principal.name;
  // Interleaved with more leases of other principals than fit in one batch.
  for (let id = 1; id <= 3_000; id++) {
    const owner = id % 1_500 === 0 ? ada : id % 1_000 === 0 ? anonymousPrincipal : bob;
    table.grant(id, 1_000, 0, ownerOf(owner));
  }
  table.attach(1_000, 'k');
  table.attach(1_500, 'k');
  const state: LeaseSource = {
    clusterTimeMs: 0,
    leasesAfter: (id, limit) => table.leasesAfter(id, limit),
    mayRenew: () => false,
  };
  const listed = (principal: Principal, limit: number): number[] => {
    const ids: number[] = [];
    for (;;) {
      const frame = { kind: 'leases', after: ids.at(-1) ?? 0, limit } as LeasesRequest;
      const response = buildLeasesResponse(state, frame, principal);
      ids.push(...(response?.leases ?? []).map(({ leaseId }) => leaseId));
      if (response?.more !== true) return ids;
    }
  };

  test('are listed for the principals that may use them, at any page size', () => {
    for (const limit of [1, 2, 10_000]) {
      expect(listed(ada, limit)).toEqual([1_000, 1_500, 2_000, 3_000]);
      expect(listed(anonymousPrincipal, limit)).toEqual([1_000, 2_000]);
    }
    expect(listed(bob, 10_000)).toHaveLength(2_998);
  });

  test('of other principals do not reveal their keys', () => {
    const keysOf = (leaseId: number, principal: Principal): unknown =>
      buildLeaseKeysResponse(state, { leaseId, after: '', limit: 9 } as LeaseKeysRequest, principal)?.keys;
    expect(keysOf(1_500, ada)).toEqual([{ key: 'k' }]);
    expect(keysOf(1_000, bob)).toEqual([{ key: 'k' }]);
    for (const principal of [bob, anonymousPrincipal]) {
      expect(() => keysOf(1_500, principal)).toThrow('lease 1500 belongs to another client identity');
    }
  });
});
