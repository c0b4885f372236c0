// Requests and streams that are opened in process, on production nodes in the virtual world.

import { describe, expect, it } from 'vitest';
import type { ClientCommand } from '../../../src/kv/commands.js';
import type { Caller } from '../../../src/server/api/caller.js';
import { RequestDispatcher, type RequestFrame } from '../../../src/server/api/dispatcher.js';
import type { StreamCaller, StreamSource, StreamTopic } from '../../../src/server/api/streams.js';
import type { ServerNode } from '../../../src/server/node.js';
import { World } from '../../../src/sim/run/world.js';
import type { StreamData, StreamEnd } from '../../../src/wire/clients/responses.js';
import { backupTopic, encodeBackupRequest } from '../../../src/wire/clients/backups.js';
import type { OpenStream } from '../../../src/wire/clients/requests.js';
import { watchTopic } from '../../../src/wire/clients/watches.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { command, put } from '../../kv/helpers.js';
import { planWith } from '../../sim/regressions.js';
import { FakeCaller } from './websocket-world.js';

class Reader extends FakeCaller implements StreamCaller {
  readonly frames: (StreamData | StreamEnd)[] = [];

  get ends(): string[] {
    return this.frames.flatMap((frame) => (frame.kind === 'streamEnd' ? [frame.code] : []));
  }

  sendFrames(frames: readonly (StreamData | StreamEnd)[]): void {
    this.frames.push(...frames);
  }
}

function cluster(): {
  until: (condition: () => boolean) => void;
  find: (matches: (node: ServerNode) => boolean) => ServerNode;
} {
  const world = new World(planWith(3, []), 'words');
  const until = (condition: () => boolean): void => {
    const untilUs = world.scheduler.nowUs + 20_000_000;
    while (!condition()) if (world.step(untilUs) === undefined) expect.unreachable();
  };
  const find = (matches: (node: ServerNode) => boolean): ServerNode => {
    const found = (): ServerNode | undefined =>
      world.machines.find(({ node }) => node !== undefined && matches(node))?.node;
    until(() => found() !== undefined);
    return found() ?? expect.unreachable();
  };
  return { until, find };
}

const leads = ({ raft, stateMachine }: ServerNode): boolean =>
  raft?.role === 'leader' && stateMachine?.appliedTerm === raft.currentTerm;

const status = (requestId: number): RequestFrame => ({ kind: 'status', requestId, timeoutMs: 1_000 });

function write(requestId: number, node: ServerNode): RequestFrame {
  const base = command(put('k', 'v'), 1) as ClientCommand;
  const session = { ...base.session, createdClusterTimeMs: node.stateMachine?.clusterTimeMs ?? 0 };
  return { kind: 'write', requestId, timeoutMs: 1_000, command: encodeCommand({ ...base, session }) };
}

function open(requestId: number, topic: string = backupTopic, creditBytes = 1): OpenStream {
  const argument = encodeBackupRequest({ currentOnly: false });
  return { kind: 'openStream', requestId, topic, argument, creditBytes };
}

function expectUnavailable(node: ServerNode): void {
  const caller = new Reader();
  node.localRequests.handleRequest(caller, write(7, node));
  node.localRequests.openStream(caller, open(1, watchTopic));
  node.localRequests.openStream(caller, open(2, backupTopic));
  expect(caller.responses).toMatchObject([{ requestId: 7, code: 'UNAVAILABLE', outcome: 'none' }]);
  expect(caller.ends).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
}

describe('a local caller', () => {
  it('gets one response per request, under its own id', () => {
    const { until, find } = cluster();
    const node = find(leads);
    const caller = new Reader();
    node.localRequests.handleRequest(caller, status(7));
    node.localRequests.handleRequest(caller, write(7, node));
    until(() => caller.responses.length === 2);
    expect(caller.responses).toMatchObject([
      { kind: 'status', requestId: 7 },
      { kind: 'written', requestId: 7, code: 'OK' },
    ]);
  });

  it('reads a stream to its end as it grants credit', () => {
    const { until, find } = cluster();
    const node = find(leads);
    const caller = new Reader();
    node.localRequests.openStream(caller, open(1));
    until(() => caller.frames.length > 0);
    expect(caller.ends).toEqual([]);
    node.localRequests.credit(caller, { kind: 'streamCredit', requestId: 1, bytes: 65_536 });
    until(() => caller.ends.length > 0);
    node.abort(new Error('aborted'));
    expect(caller.ends).toEqual(['OK']);
  });

  it('gets UNAVAILABLE before the node has a replica and after it has stopped', () => {
    const { until, find } = cluster();
    const node = find(({ raft }) => raft === undefined);
    expectUnavailable(node);
    until(() => node.isReady);
    node.abort(new Error('aborted'));
    expectUnavailable(node);
  });

  it('gets UNAVAILABLE for what is pending when the node fails, with an unknown outcome for a write', () => {
    const node = cluster().find(leads);
    const caller = new Reader();
    node.localRequests.handleRequest(caller, write(1, node));
    node.localRequests.handleRequest(caller, status(2));
    node.abort(new Error('aborted'));
    expect(caller.responses).toMatchObject([
      { requestId: 1, code: 'UNAVAILABLE', outcome: 'unknown' },
      { requestId: 2, code: 'UNAVAILABLE', outcome: 'none' },
    ]);
  });

  it('sees the end of each stream that it has not closed when the node stops', () => {
    const { until, find } = cluster();
    const node = find(leads);
    const caller = new Reader();
    node.localRequests.openStream(caller, open(1));
    node.localRequests.openStream(caller, open(2));
    node.localRequests.closeStream(caller, { kind: 'closeStream', requestId: 1 });
    let isStopped = false;
    node.stop(() => (isStopped = true));
    until(() => isStopped);
    expect(caller.frames.at(-1)).toMatchObject({ kind: 'streamEnd', requestId: 2 });
    expect(caller.ends).toEqual(['UNAVAILABLE']);
  });

  it('gets an error for exceeding its limit or reusing a stream id, and the node keeps running', () => {
    const node = cluster().find(leads);
    const caller = new Reader();
    caller.limits.requestsMax = 1;
    node.localRequests.handleRequest(caller, status(1));
    node.localRequests.handleRequest(caller, status(2));
    node.localRequests.openStream(caller, open(1));
    node.localRequests.openStream(caller, open(1));
    expect(caller.responses).toMatchObject([{ requestId: 2, code: 'OVERLOADED' }]);
    expect(caller.ends).toEqual(['PROTOCOL']);
    expect(node.isReady).toBe(true);
  });
});

describe('the dispatcher', () => {
  const { clock } = new VirtualTime();
  const nothing = (): void => undefined;
  const options = {
    topics: {},
    clock,
    report: nothing,
    streamsMax: 10,
    sliceMs: 2,
    scheduleFlush: nothing,
    defer: nothing,
  };

  it('passes the caller to requests, watches and backups', () => {
    const seen: Caller[] = [];
    const topic: StreamTopic = {
      open: (_argument, _out, caller) => {
        seen.push(caller);
        return { next: () => undefined, close: nothing };
      },
    };
    const access = {
      request: (caller: Caller) => void seen.push(caller),
      openStream: (opening: { open(): StreamSource }) => opening.open(),
    };
    const services = { access, watches: topic, backups: topic };
    const dispatcher = new RequestDispatcher({ ...options, services: () => services });
    const caller = new Reader();
    dispatcher.handleRequest(caller, status(1));
    dispatcher.openStream(caller, open(1, watchTopic));
    dispatcher.openStream(caller, open(2, backupTopic));
    expect(seen.map((each) => each === caller)).toEqual([true, true, true]);
  });

  it('responds with UNAVAILABLE when there is no replica', () => {
    const dispatcher = new RequestDispatcher({ ...options, services: () => undefined });
    const caller = new Reader();
    dispatcher.handleRequest(caller, status(1));
    dispatcher.openStream(caller, open(1, watchTopic));
    dispatcher.streams.flush();
    expect(caller.responses).toMatchObject([{ code: 'UNAVAILABLE', outcome: 'none' }]);
    expect(caller.ends).toEqual(['UNAVAILABLE']);
  });
});
