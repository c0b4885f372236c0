// Thousands of frames of each kind in one message: their cost is bounded, and another client is served
// meanwhile. A new frame kind does not compile until it is listed here.

import { describe, expect, test } from 'vitest';
import type { ClientCommand } from '../../../src/kv/commands.js';
import { encodeTransaction } from '../../../src/wire/commands/transactions.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import type { ClientFrame } from '../../../src/wire/clients/requests.js';
import { command, ifRevision, put } from '../../kv/helpers.js';
import { clientHello, ClientsWorld } from './websocket-world.js';
import { HeavyWorld } from './heavy-world.js';

const mebibyte = 1_048_576;
const read = {
  timeoutMs: 1_000,
  consistency: { kind: 'serializable' },
  revision: 1,
  minRevision: 0,
} as const;
const all = { start: '', end: undefined } as const;
const write = encodeCommand(command(put('big', 'v', ifRevision(9_999)), 1) as ClientCommand);

const wholeRange = encodeTransaction({
  kind: 'transaction',
  compare: [],
  success: [{ kind: 'range', ...all, limit: 10_000, reverse: true, keysOnly: false }],
  failure: [],
});

/** The most expensive well-formed frame of each kind. */
const frames: { readonly [Kind in ClientFrame['kind']]: (requestId: number) => ClientFrame } = {
  hello: () => clientHello,
  write: (requestId) => ({ kind: 'write', requestId, timeoutMs: 1_000, command: write }),
  get: (requestId) => ({ kind: 'get', requestId, ...read, key: 'big' }),
  range: (requestId) => {
    const range = { ...all, limit: 10_000, reverse: true, keysOnly: false };
    return { kind: 'range', requestId, ...read, ...range };
  },
  count: (requestId) => ({ kind: 'count', requestId, ...read, ...all }),
  status: (requestId) => ({ kind: 'status', requestId, timeoutMs: 1_000 }),
  cancel: (requestId) => ({ kind: 'cancel', requestId }),
  ping: (requestId) => ({ kind: 'ping', requestId }),
  relay: (requestId) => ({ kind: 'relay', requestId }),
  openStream: (requestId) => {
    const argument = new Uint8Array(0);
    return { kind: 'openStream', requestId, topic: 'held', argument, creditBytes: mebibyte };
  },
  streamCredit: (requestId) => ({ kind: 'streamCredit', requestId, bytes: 1 }),
  closeStream: (requestId) => ({ kind: 'closeStream', requestId }),
  raiseFormat: (requestId) => ({ kind: 'raiseFormat', requestId, timeoutMs: 1_000, level: 200 }),
  members: (requestId) => ({ kind: 'members', requestId, timeoutMs: 1_000 }),
  changeMember: (requestId) => {
    const nothing = { by: undefined, address: undefined };
    return { kind: 'changeMember', requestId, timeoutMs: 1_000, change: 'remove', nodeId: 'n9', ...nothing };
  },
  join: (requestId) => ({
    kind: 'join',
    requestId,
    timeoutMs: 1_000,
    name: 'n9',
    instanceId: 'f'.repeat(32),
    address: 'n9:1',
    isLearner: false,
    replaces: undefined,
    formatLevelMax: 1,
    tokenId: 'f'.repeat(16),
    expiresMs: 2 ** 52,
    publicKey: new Uint8Array(32),
    proof: new Uint8Array(32),
  }),
  history: (requestId) => ({ kind: 'history', requestId, ...read, key: 'big', limit: 10_000 }),
  changes: (requestId) => {
    const place = { afterRevision: 0, afterSub: 0, limit: 10_000 };
    return { kind: 'changes', requestId, ...read, ...all, ...place };
  },
  revisionAt: (requestId) => ({ kind: 'revisionAt', requestId, ...read, wallTimeMs: 2 ** 52 }),
  listAccess: (requestId) => ({
    kind: 'listAccess',
    requestId,
    ...read,
    section: 'tokens',
    after: undefined,
    user: undefined,
  }),
  explainAccess: (requestId) => ({
    kind: 'explainAccess',
    requestId,
    ...read,
    ...all,
    user: 'ada',
    right: 'read',
  }),
  whoami: (requestId) => ({ kind: 'whoami', requestId, ...read }),
  login: (requestId) => ({
    kind: 'login',
    requestId,
    timeoutMs: 1_000,
    user: 'ada',
    password: new Uint8Array(512),
  }),
  leases: (requestId) => ({ kind: 'leases', requestId, ...read, after: 0, limit: 10_000 }),
  leaseTimes: (requestId) => ({ kind: 'leaseTimes', requestId, ...read, leases: [{ leaseId: 1, key: 'a' }] }),
  leaseKeys: (requestId) => {
    return { kind: 'leaseKeys', requestId, ...read, leaseId: 1, after: '', limit: 10_000 };
  },
  readTransaction: (requestId) => ({ kind: 'readTransaction', requestId, ...read, transaction: wholeRange }),
};

const messages = 4;
const perMessage = 6_000;

/** A node with one overwritten large value, one small value, and a hostile and a normal client. */
function world() {
  const node = new HeavyWorld();
  const value = new Uint8Array(mebibyte);
  for (let sequence = 1; sequence <= 4; sequence++) {
    node.apply(command({ kind: 'put', key: 'big', value }, sequence));
  }
  node.apply(command(put('small', 'v'), 5));
  const listener = new ClientsWorld({ requestsMax: 32_768 }, (caller, frame) => node.requests.receive(caller, frame));
  listener.connect(1);
  listener.connect(2);
  // The hostile client does not read, so its send buffer never drains.
  listener.stuck.add(1);
  const tick = (): void => {
    listener.runDeferred();
    node.tick();
    listener.tick();
  };
  return { node, listener, tick };
}

describe('thousands of frames in one message', () => {
  for (const [kind, frameOf] of Object.entries(frames)) {
    test(`of the kind ${kind} cost the node little, and others nothing`, () => {
      const { node, listener, tick } = world();
      let requestId = 0;
      for (let message = 0; message < messages; message++) {
        listener.send(1, ...Array.from({ length: perMessage }, () => frameOf(++requestId)));
      }
      listener.send(2, { kind: 'get', requestId: 1, ...read, revision: 0, key: 'small' });
      const { bytesRead } = node.store;
      let rounds = 0;
      for (; listener.take(2).every(({ kind: response }) => response !== 'getResponse'); rounds++) {
        expect(rounds).toBeLessThan(5);
        tick();
      }
      for (let more = 0; more < 100; more++) tick();
      // Buffered responses are bounded too: a few large ones, and small ones for the rest.
      expect(listener.buffered.get(1) ?? 0).toBeLessThan(8 * mebibyte);
      // Four run at once, each passing three newer versions. A count returns no values, so it continues in
      // pieces.
      const isLong = kind === 'count';
      if (!isLong) expect(node.store.bytesRead - bytesRead).toBeLessThan(20 * mebibyte);
      expect(node.store.bytesAtOnceMax).toBeLessThan(2 * mebibyte);
      expect(node.statusesMade).toBeLessThanOrEqual(rounds + 100);
      expect(node.raises).toBeLessThanOrEqual(4);
      expect(node.machine.pinnedMemtableCount).toBe(0);
    });
  }
});
