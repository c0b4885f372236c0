// A live view over scripted watch frames, for cases that a real cluster produces too rarely.

import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { ClientEngine } from '../../src/client/engine/engine.js';
import type { StreamReader, StreamRequest } from '../../src/client/engine/streams.js';
import { parseWatchQuery } from '../../src/client/watch/arguments.js';
import { OpenLiveView } from '../../src/client/watch/live-view.js';
import { decodeWatchRequest, encodeWatchFrames, type WatchFrame } from '../../src/wire/clients/watches.js';

/** One node after the other, each with a stream of its own. */
class Nodes {
  private readonly readers: StreamReader[] = [];
  /** The start position requested from each node. */
  readonly requested: string[] = [];
  readonly engine = {
    createTimer: () => ({ set: () => undefined, clear: () => undefined }),
    nowMs: () => 0,
    sleepRandom: (_min: number, _max: number, done: () => void) => done(),
    observeRevision: () => undefined,
    nodes: () => [],
    openStream: ({ argument }: StreamRequest, reader: StreamReader) => {
      this.requested.push(decodeWatchRequest(argument).from);
      this.readers.push(reader);
      return { nodeId: `n${this.readers.length}`, markConsumed: () => undefined, close: () => undefined };
    },
  } as unknown as ClientEngine;

  send(...frames: readonly WatchFrame[]): void {
    this.readers.at(-1)?.data(encodeWatchFrames(frames));
  }

  /** The client goes to the next one. */
  end(): void {
    this.readers.at(-1)?.onEnd(new KvorumError('UNAVAILABLE', 'the node is stopping'));
  }
}

function record(key: string, modRevision: number): WatchFrame & { readonly kind: 'entries' } {
  const value = new Uint8Array([modRevision]);
  const entry = { key, value, createRevision: modRevision, modRevision, version: 1, leaseId: 0 };
  return { kind: 'entries', records: [entry], more: true };
}

function part(revision: number, key: string, sub: number, more: boolean): WatchFrame {
  const change = { key, value: new Uint8Array([revision]), createRevision: revision, version: 1, leaseId: 0 };
  return { kind: 'changes', revision, more, changes: [{ ...change, sub, previous: undefined }] };
}

test('an interrupted snapshot is requested again instead of resuming from the earlier position', () => {
  const nodes = new Nodes();
  const view = new OpenLiveView(nodes.engine, parseWatchQuery({ current: true }), 1_000);
  nodes.send({ kind: 'resync', revision: 4, reason: 'current' }, { ...record('old', 3), more: false });
  nodes.send(part(5, 'a', 0, true));
  // This node has compacted that revision. The next one may not have come so far: its changes would follow on
  // what readers have dropped by now.
  nodes.send({ kind: 'resync', revision: 9, reason: 'compacted' }, record('new', 8));
  nodes.end();
  expect([...view].map(({ keyText }) => keyText)).toEqual(['old']);
  nodes.send({ kind: 'resync', revision: 8, reason: 'current' }, { ...record('newer', 8), more: false });
  expect([...view].map(({ keyText }) => keyText)).toEqual(['newer']);
  nodes.end();
  expect(nodes.requested).toEqual(['current', 'current', 'place']);
});
