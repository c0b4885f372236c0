// Client connections: the handshake, request accounting, and that a response that cannot be sent affects only
// its own request or connection.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import type { KeyRecord } from '../../../src/kv/commands.js';
import type { ResponseFrame } from '../../../src/server/api/caller.js';
import { flushedClientsPerTickMax } from '../../../src/server/api/client-connections.js';
import { wireLimits } from '../../../src/wire/limits.js';
import type { ClientFrame } from '../../../src/wire/clients/requests.js';
import { clientHello, ClientsWorld } from './websocket-world.js';

const status = (requestId: number): ClientFrame => ({ kind: 'status', requestId, timeoutMs: 1_000 });

const counted = (requestId: number): ResponseFrame => ({ kind: 'counted', requestId, revision: 1, count: 1 });

function got(requestId: number, change: Partial<KeyRecord>): ResponseFrame {
  const record = { key: 'k', value: new Uint8Array(1), createRevision: 1, modRevision: 1, version: 1 };
  return { kind: 'getResponse', requestId, revision: 1, record: { ...record, leaseId: 0, ...change } };
}

/** A record whose value throws when it is read. */
function throwing(requestId: number): ResponseFrame {
  const frame = got(requestId, {});
  if (frame.kind !== 'getResponse' || frame.record === undefined) throw new Error('not a record');
  Object.defineProperty(frame.record, 'value', {
    get: () => {
      throw new Error('broken encoder');
    },
  });
  return frame;
}

test('a crowd learns of a new leader over several ticks', () => {
  const world = new ClientsWorld();
  const links = Array.from({ length: flushedClientsPerTickMax + 10 }, (_, at) => at + 1);
  for (const link of links) world.connect(link);
  const countNotified = (): number => links.filter((link) => world.take(link).at(-1)?.kind === 'leader').length;
  world.clients.notifyLeader({ kind: 'leader', leaderId: 'n2', term: 2, why: '', clusterTimeMs: 0 });
  world.tick();
  world.clients.flush();
  expect(countNotified()).toBe(flushedClientsPerTickMax);
  world.runDeferred();
  world.tick();
  expect(countNotified()).toBe(10);
});

describe('a caller', () => {
  test('gets its responses at the end of the tick, in one message and in order', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.send(1, status(1), status(2));
    expect(world.requests.map(({ frame }) => frame.requestId)).toEqual([1, 2]);
    const [caller] = world.requests.map((request) => request.caller);
    expect(caller?.principal.name).toBe('anonymous');
    caller?.respond(counted(2));
    caller?.respond(counted(1));
    expect(world.take(1)).toEqual([]);
    world.tick();
    expect(world.take(1)).toEqual([counted(2), counted(1)]);
  });

  test('has the principal that the network authenticated', () => {
    const world = new ClientsWorld();
    world.identities.set(1, { cluster: 'shop', kind: 'user', name: 'ada' });
    world.identities.set(2, { cluster: 'shop', kind: 'node', name: 'n1' });
    for (const link of [1, 2, 3]) {
      world.connect(link);
      world.send(link, status(1));
    }
    const names = world.requests.map(({ caller }) => caller.principal.name);
    expect(names).toEqual(['kvorum://shop/user/ada', 'kvorum://shop/node/n1', 'anonymous']);
  });

  test('is the same one for every request of its connection', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.connect(2);
    world.send(1, status(1), status(2));
    world.send(2, status(1));
    const [a, b, c] = world.requests.map(({ caller }) => caller);
    expect(a).toBe(b);
    expect(a).not.toBe(c);
  });

  test('has requests over its limit rejected until one completes', () => {
    const world = new ClientsWorld({ requestsMax: 2 });
    world.connect(1);
    world.send(1, status(1), status(2), status(3));
    world.tick();
    expect(world.take(1)).toMatchObject([{ kind: 'error', requestId: 3, code: 'OVERLOADED' }]);
    expect(world.requests).toHaveLength(2);
    // The rejection has not freed a slot.
    world.send(1, status(4));
    world.tick();
    expect(world.take(1)).toMatchObject([{ requestId: 4, code: 'OVERLOADED' }]);
    world.requests[0]?.caller.respond(counted(1));
    world.send(1, status(5));
    expect(world.requests.at(-1)?.frame.requestId).toBe(5);
  });

  test('gets no response to a cancelled request, and reports it as cancelled', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.send(1, status(1), status(2), { kind: 'cancel', requestId: 1 }, { kind: 'cancel', requestId: 99 });
    const caller = world.requests[0]?.caller;
    expect([1, 2].map((id) => caller?.isCancelled(id))).toEqual([true, false]);
    caller?.respond(counted(1));
    caller?.respond(counted(2));
    world.tick();
    expect(world.take(1)).toEqual([counted(2)]);
    // With nothing pending, cancellations of unknown ids are forgotten and the ids can be reused.
    world.send(1, status(99));
    expect(caller?.isCancelled(99)).toBe(false);
  });

  test('that has disconnected is marked as gone, and its responses are dropped', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.send(1, status(1));
    const caller = world.requests[0]?.caller;
    expect(caller?.isGone).toBe(false);
    world.clients.onLinkClosed(1);
    expect(caller?.isGone).toBe(true);
    caller?.respond(counted(1));
    expect(world.isWoken).toBe(false);
    expect(world.take(1)).toEqual([]);
  });

  test('that reads its responses too slowly is disconnected without affecting others', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.connect(2);
    world.send(1, status(1));
    world.send(2, status(1));
    world.full.add(1);
    for (const { caller } of world.requests) caller.respond(counted(1));
    world.tick();
    expect([...world.closed.keys()]).toEqual([1]);
    expect(world.closed.get(1)).toMatch(/^OVERLOADED: /);
    expect(world.take(2)).toEqual([counted(1)]);
  });
});

describe('a response that cannot be encoded', () => {
  const tooLarge = (requestId: number): ResponseFrame =>
    got(requestId, { value: new Uint8Array(wireLimits.messageBytesMax) });

  for (const [name, broken, code, reason] of [
    ['because the encoder throws', throwing, 'INTERNAL', /broken encoder/],
    ['because it is too large', tooLarge, 'TOO_LARGE', /over the limit of 4194304/],
  ] as const) {
    test(`${name} is an error to its caller, and affects no other caller`, () => {
      const world = new ClientsWorld();
      world.connect(1);
      world.connect(2);
      world.send(1, status(1), status(2), status(3));
      world.send(2, status(1));
      const [one, , , two] = world.requests.map(({ caller }) => caller);
      one?.respond(counted(1));
      expect(() => one?.respond(broken(2))).not.toThrow();
      one?.respond(counted(3));
      two?.respond(counted(1));
      expect(() => world.tick()).not.toThrow();
      const [first, second, third] = world.take(1);
      expect([first, third]).toEqual([counted(1), counted(3)]);
      expect(second).toMatchObject({ kind: 'error', requestId: 2, code, outcome: 'none' });
      expect(second?.kind === 'error' && second.message).toMatch(reason);
      expect(world.take(2)).toEqual([counted(1)]);
      expect(world.closed.size).toBe(0);
      expect(world.events.map(({ kind }) => kind)).toEqual(['frameNotEncoded']);
      // The connection and its accounting keep working.
      world.send(1, status(4));
      one?.respond(counted(4));
      world.tick();
      expect(world.take(1)).toEqual([counted(4)]);
    });
  }

  test('gives a format upgrade an unknown outcome', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.send(1, { kind: 'raiseFormat', requestId: 1, timeoutMs: 1_000, level: 2 });
    world.requests[0]?.caller.respond({
      kind: 'formatRaised',
      requestId: 1,
      get formatLevel(): number {
        throw new Error('broken encoder');
      },
    });
    world.tick();
    expect(world.take(1)).toMatchObject([{ kind: 'error', requestId: 1, outcome: 'unknown' }]);
  });

  test('gives a write an unknown outcome', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.send(1, status(1));
    const record = throwing(1);
    const current = record.kind === 'getResponse' ? record.record : undefined;
    const written = { kind: 'written', requestId: 1, revision: 1, count: 0 } as const;
    world.requests[0]?.caller.respond({ ...written, code: 'CONFLICT', current });
    world.tick();
    expect(world.take(1)).toMatchObject([{ kind: 'error', code: 'INTERNAL', outcome: 'unknown' }]);
  });

  test('closes only its own connection if it belongs to no request', () => {
    const world = new ClientsWorld();
    world.connect(2);
    world.hello = undefined;
    world.clients.accept(1);
    world.hello = { kind: 'hello' } as never;
    world.send(1, clientHello);
    world.tick();
    expect(world.closed.get(1)).toMatch(/^INTERNAL: the frame hello cannot be encoded/);
    world.send(2, { kind: 'ping', requestId: 5 });
    world.tick();
    expect(world.take(2)).toEqual([{ kind: 'pong', requestId: 5 }]);
  });
});

describe('a connection', () => {
  test('that does not begin with a hello is closed', () => {
    const world = new ClientsWorld();
    world.clients.accept(1);
    world.send(1, status(1));
    expect(world.closed.get(1)).toBe('PROTOCOL: the first frame on a client connection must be a hello');
  });

  test('that sends nothing is closed after a timeout, and one that sends a hello stays', () => {
    const world = new ClientsWorld();
    world.connect(1);
    world.clients.accept(2);
    world.time.run(60_000);
    expect([...world.closed]).toEqual([[2, 'TIMEOUT: the client sent no hello before the handshake timeout']]);
  });
});

describe('when all client slots are taken', () => {
  /** A node with this many slots, taken by links 1 and up. */
  function fullWorld(places: number): ClientsWorld {
    const world = new ClientsWorld();
    for (let link = 1; link <= places; link++) world.connect(link);
    const rejection = new KvorumError('OVERLOADED', 'full', { details: { isFull: true } });
    const open = new Set(Array.from({ length: places }, (_, at) => at + 1));
    world.admit = (link) => {
      for (const closed of world.closed.keys()) open.delete(closed);
      if (open.size >= places) return rejection;
      open.add(link);
      return undefined;
    };
    return world;
  }

  const openStream: ClientFrame = {
    kind: 'openStream',
    requestId: 1,
    topic: 'held',
    argument: new Uint8Array(0),
    creditBytes: 100,
  };

  test('an idle client is evicted, and no active one is', () => {
    const world = fullWorld(5);
    // One has a pending request, one has a stream, and one sends a request during the search for idle
    // clients.
    world.send(1, status(1));
    world.send(2, openStream);
    world.clients.accept(11);
    world.send(11, clientHello);
    expect([...world.closed]).toEqual([[11, 'OVERLOADED: full']]);
    world.send(3, status(1));
    world.requests.at(-1)?.caller.respond(counted(1));
    world.time.run(10_000);
    for (const link of [12, 13, 14]) {
      world.clients.accept(link);
      world.send(link, clientHello);
    }
    const idle = 'OVERLOADED: this idle connection was closed to free a slot for a new client';
    expect([...world.closed].slice(1)).toEqual([
      [4, idle],
      [5, idle],
      [14, 'OVERLOADED: full'],
    ]);
  });
});
