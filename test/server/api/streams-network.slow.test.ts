// Streams between production nodes and clients in the simulator, over links with latency and limited
// bandwidth, with fast, slow and disconnected readers. Any frame that was produced but not yet read counts as
// buffered, wherever it is.

import { describe, expect, test } from 'vitest';
import type { LinkId } from '../../../src/base/env.js';
import type { KvorumError } from '../../../src/base/errors.js';
import type { ClientEngine } from '../../../src/client/engine/engine.js';
import type { ClientEnv, ClientNetworkHandler } from '../../../src/client/engine/env.js';
import { World } from '../../../src/sim/run/world.js';
import { faultFreePlan } from '../../../src/testing/cluster/plan.js';
import { createClientProcess, createClient } from '../../../src/sim/world/client.js';
import { decodeServerFrames } from '../../../src/wire/clients/response-codec.js';
import { encodeClientFrames } from '../../../src/wire/clients/request-codec.js';
import type { ServerFrame, StreamData } from '../../../src/wire/clients/responses.js';
import type { ClientFrame } from '../../../src/wire/clients/requests.js';
import { clientHello } from './websocket-world.js';
import { Held, Numbers, numberOf, numbersArgument } from './stream-topics.js';

const frameBytes = 1_000;

class StreamWorld {
  readonly topics = { fast: new Numbers(), slow: new Numbers(), narrow: new Numbers(), cut: new Numbers() };
  readonly held = new Held();
  readonly world: World;
  private clients = 0;

  constructor(seed: number) {
    const plan = faultFreePlan(seed, 3);
    const conditions = { ...plan.conditions, latencyUsMin: 2_000, latencyUsMean: 1_000 };
    this.world = new World({ ...plan, conditions }, 'words', undefined, { ...this.topics, held: this.held });
    this.until(() => this.world.machines.every(({ node }) => node?.isReady === true), 'the cluster');
  }

  get nowMs(): number {
    return this.world.scheduler.nowUs / 1_000;
  }

  /** Runs events until the condition holds. */
  until(condition: () => boolean, what: string, each: () => void = () => undefined): void {
    const giveUpUs = this.world.scheduler.nowUs + 120_000_000;
    while (!condition()) {
      if (this.world.step(giveUpUs) === undefined) throw new Error(`waited in vain for ${what}`);
      each();
    }
    expect(this.world.violations.list).toEqual([]);
  }

  /** A raw-frame client connected to node n1. */
  connect(name: string): RawClient {
    const client = new RawClient(this.world, name, 100 + this.clients++);
    this.until(() => client.isHandshakeDone, `the greeting of ${name}`);
    return client;
  }

  /** A client with the production engine. */
  engine(name: string): ClientEngine {
    const { scheduler, network, initialMembers } = this.world;
    const endpoints = initialMembers.map(({ address }) => address);
    return createClient(scheduler, network, 7, name, 100 + this.clients++, endpoints).engine;
  }
}

/** Reads one stream of numbers, granting credit as it reads, and records all other frames. */
class RawClient {
  readonly name: string;
  readonly numbers: number[] = [];
  readonly others: ServerFrame[] = [];
  isHandshakeDone = false;
  isClosed = false;
  end: string | undefined;
  endMs = 0;
  /** The processing time per frame. */
  delayMs = 0;
  private readonly env: ClientEnv;
  private readonly link: LinkId;
  private readonly world: World;
  private sequence = 0;
  private firstMs: number | undefined;

  constructor(world: World, name: string, ordinal: number) {
    this.name = name;
    this.world = world;
    const handler: ClientNetworkHandler = {
      onOpen: () => this.send(clientHello),
      onMessage: (_link, message) => {
        for (const frame of decodeServerFrames(message)) this.receive(frame);
      },
      onClosed: () => (this.isClosed = true),
    };
    this.env = createClientProcess(world.scheduler, world.network, 7, name, ordinal, () => handler).env;
    this.link = this.env.network.open(world.initialMembers[0]?.address ?? '');
  }

  send(...frames: readonly ClientFrame[]): void {
    expect(this.env.network.send(this.link, encodeClientFrames(frames))).toBe(true);
  }

  read(topic: string, count: number, creditBytes: number): void {
    const argument = numbersArgument({ count, bytes: frameBytes });
    this.send({ kind: 'openStream', requestId: 1, topic, argument, creditBytes });
  }

  private receive(frame: ServerFrame): void {
    switch (frame.kind) {
      case 'hello':
        this.isHandshakeDone = true;
        return;
      case 'streamData':
        this.take(frame);
        return;
      case 'streamEnd':
        this.end = frame.code;
        this.endMs = this.world.scheduler.nowUs / 1_000;
        return;
      default:
        this.others.push(frame);
    }
  }

  private take({ requestId, sequence, payload }: StreamData): void {
    expect(sequence).toBe(++this.sequence);
    this.numbers.push(numberOf(payload));
    const give = (): void => {
      if (this.end === undefined) this.send({ kind: 'streamCredit', requestId, bytes: payload.length });
    };
    if (this.delayMs === 0) give();
    // Frames are processed one after the other.
    else this.env.timers.set(this.delayMs * this.numbers.length - this.sinceFirstMs(), give);
  }

  private sinceFirstMs(): number {
    const nowMs = this.world.scheduler.nowUs / 1_000;
    this.firstMs ??= nowMs;
    return Math.min(nowMs - this.firstMs, this.delayMs * this.numbers.length);
  }
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

describe.each([1, 2, 3])('streams over simulated links, seed %i', (seed) => {
  test('are complete and in order for fast, slow and low-bandwidth readers, while another is disconnected', () => {
    const streams = new StreamWorld(seed);
    const { world, topics } = streams;
    const [fast, slow, narrow, cut] = ['fast', 'slow', 'narrow', 'cut'].map((name) => streams.connect(name));
    if (fast === undefined || slow === undefined || narrow === undefined || cut === undefined) return;
    world.network.throttle([['n1', 'narrow']], { bytesPerSecond: 250_000, bufferBytesMax: 16_000_000 });
    slow.delayMs = 50;
    fast.read('fast', 5_000, 64_000);
    slow.read('slow', 200, 8_000);
    narrow.read('narrow', 1_000, 16_000_000);
    cut.read('cut', 100_000, 64_000);

    const most = { slow: 0, narrow: 0 };
    const poll = (): void => {
      most.slow = Math.max(most.slow, topics.slow.requested - slow.numbers.length);
      most.narrow = Math.max(most.narrow, topics.narrow.requested - narrow.numbers.length);
    };
    streams.until(() => cut.numbers.length >= 500, 'half of what is cut', poll);
    world.network.reset([['n1', 'cut']]);
    streams.until(() => fast.end !== undefined, 'the fast one', poll);
    // By then the slow readers had barely started.
    expect(slow.numbers.length).toBeLessThan(50);
    expect(narrow.numbers.length).toBeLessThan(500);
    streams.until(() => slow.end !== undefined && narrow.end !== undefined, 'the slow ones', poll);
    streams.until(() => cut.isClosed && topics.cut.openNow === 0, 'the end of what was cut', poll);

    expect([fast.end, slow.end, narrow.end, cut.end]).toEqual(['OK', 'OK', 'OK', undefined]);
    expect(fast.numbers).toEqual(upTo(5_000));
    expect(slow.numbers).toEqual(upTo(200));
    expect(narrow.numbers).toEqual(upTo(1_000));
    expect(cut.numbers).toEqual(upTo(cut.numbers.length));
    expect(cut.numbers.length).toBeLessThan(100_000);
    // Credit bounds the frames in flight to one reader, and the send buffer bounds those to the other.
    expect(most.slow).toBe(8);
    expect(most.narrow).toBeGreaterThan(100);
    expect(most.narrow * frameBytes).toBeLessThan(200_000);
    expect([slow.isClosed, narrow.isClosed]).toEqual([false, false]);
    expect(world.machines.map(({ node }) => node?.isReady)).toEqual([true, true, true]);
  });

  test('do not block other requests on their connection while they wait for credit', () => {
    const streams = new StreamWorld(seed);
    const client = streams.connect('slow');
    client.delayMs = 1_000_000;
    client.read('slow', 1_000, 100_000);
    streams.until(() => client.numbers.length === 100, 'what the credit allows');
    const requestedMs = streams.nowMs;
    client.send({ kind: 'ping', requestId: 2 }, { kind: 'status', requestId: 3, timeoutMs: 1_000 });
    streams.until(() => client.others.length >= 2, 'the answers');
    expect(client.others.map(({ kind }) => kind).filter((kind) => kind !== 'leader')).toEqual(['pong', 'status']);
    expect(streams.nowMs - requestedMs).toBeLessThan(100);
    expect(client.numbers).toHaveLength(100);
  });

  test('end when their node stops or is killed', () => {
    const streams = new StreamWorld(seed);
    const { world, held } = streams;
    for (const how of ['stop', 'kill'] as const) {
      const client = streams.connect(`of-${how}`);
      client.send({
        kind: 'openStream',
        requestId: 1,
        topic: 'held',
        argument: new Uint8Array(0),
        creditBytes: 10,
      });
      streams.until(() => held.sources.length === (how === 'stop' ? 1 : 2), 'the stream');
      const [machine] = world.machines;
      if (how === 'stop') machine?.restart(1);
      else {
        const { downMs, ...crash } = { downMs: 1, node: 1, atMs: 0, afterEffects: 0 };
        machine?.crash({ ...crash, downMs, kind: 'crash', machine: 'kill', unsynced: 'all', entries: 'all' });
      }
      streams.until(() => client.isClosed, 'the end');
      // A process that is killed closes nothing.
      expect(held.sources.map(({ closed }) => closed)).toEqual(how === 'stop' ? [1] : [1, 0]);
      streams.until(() => world.machines.every(({ node }) => node?.isReady === true), 'the node again');
    }
  });
});

describe('the client engine', () => {
  interface Read {
    readonly numbers: number[];
    end: KvorumError | 'OK' | undefined;
  }

  /** Reads a stream of numbers through the engine, taking `delayMs` per frame. */
  function read(streams: StreamWorld, name: string, topic: string, count: number, creditBytes: number): Read {
    const engine = streams.engine(name);
    let isConnected = false;
    engine.submit({ kind: 'status', readFrom: 'nearest' } as never, 10_000, () => (isConnected = true));
    streams.until(() => isConnected, 'the connection');
    const found: Read = { numbers: [], end: undefined };
    const argument = numbersArgument({ count, bytes: frameBytes });
    const handle = engine.openStream(
      { topic, argument, creditBytes },
      {
        data: (payload) => {
          found.numbers.push(numberOf(payload));
          handle.markConsumed(payload.length);
        },
        onEnd: (error) => (found.end = error ?? 'OK'),
      },
    );
    return found;
  }

  test('reads a stream to its end with a small window, and reports why a stream cannot be opened', () => {
    const streams = new StreamWorld(4);
    const whole = read(streams, 'c1', 'fast', 1_000, 3_000);
    const unknown = read(streams, 'c2', 'nothing', 1, 1_000);
    streams.until(() => whole.end !== undefined && unknown.end !== undefined, 'both ends');
    expect([whole.end, whole.numbers]).toEqual(['OK', upTo(1_000)]);
    expect(unknown.end).toMatchObject({ code: 'UNSUPPORTED' });
    expect(streams.topics.fast.openNow).toBe(0);
  });

  test('reports when the connection of its stream is lost', () => {
    const streams = new StreamWorld(5);
    const lost = read(streams, 'c1', 'cut', 1_000_000, 30_000);
    streams.until(() => lost.numbers.length > 300, 'some of it');
    streams.world.network.reset(['n1', 'n2', 'n3'].map((node) => [node, 'c1'] as const));
    streams.until(() => lost.end !== undefined && streams.topics.cut.openNow === 0, 'the end');
    expect(lost.end).toMatchObject({ code: 'UNAVAILABLE' });
    expect(lost.numbers).toEqual(upTo(lost.numbers.length));
  });
});
