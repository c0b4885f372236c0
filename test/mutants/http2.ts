// Mutants of the HTTP/2 connection and the gRPC server on it: what a client may repeat, and the bounds against floods.

import type { Mutant } from './mutant.js';

const protocol = 'test/http2/connection.test.ts';
const floods = 'test/http2/floods.test.ts';
const grpc = 'test/gateway/etcd/grpc.e2e.test.ts';

const rows: readonly (readonly [
  name: string,
  file: string,
  find: string,
  replace: string,
  test: string,
  title: string,
])[] = [
  [
    'GOAWAY lets the client repeat accepted calls',
    'http2/connection.ts',
    'this.lastAcceptedId = id;',
    '',
    protocol,
    'accepts the streams in flight, refuses later ones, and ends after the last response',
  ],
  [
    'a stream above the last GOAWAY is served',
    'http2/connection.ts',
    "this.phase === 'draining' || streams.open.size",
    'streams.open.size',
    protocol,
    'accepts the streams in flight, refuses later ones, and ends after the last response',
  ],
  [
    'a stop refuses a call that was dispatched',
    'gateway/etcd/grpc/exchange.ts',
    'else if (this.isHandlerRunning) this.end(etcdErrors.timedOut);',
    '',
    grpc,
    'calls that a stop cuts short are unavailable, and only one that was not dispatched is refused',
  ],
  [
    'a stop ends half a message as INTERNAL',
    'gateway/etcd/grpc/exchange.ts',
    'else if (this.owner.isDraining()) this.stream.abandon();',
    '',
    grpc,
    'ends with its connection',
  ],
  [
    'resets by the client are free',
    'http2/connection.ts',
    'open.get(streamId);\n    this.resets.spend(1, this.nowMs);',
    'open.get(streamId);',
    floods,
    'a flood of resets by the client ends the connection',
  ],
  [
    'the frames of a pause count as a flood',
    'http2/flood-guard.ts',
    'accumulatedSecondsMax * this.rule.perSecond',
    'this.rule.initial',
    floods,
    'what a busy client sent during a pause of 20 s is no flood',
  ],
  [
    'a header block grows without limit',
    'http2/frame-reader.ts',
    ' || bytes.length > headerBlockBytesMax',
    '',
    floods,
    'a header block ends the connection as soon as it exceeds 64 KiB',
  ],
  [
    'control frames pile up for a client that does not read',
    'http2/connection.ts',
    'this.sender.controlBytes < queuedControlBytesMax',
    'true',
    floods,
    'a client that never reads is no longer read, and is served again when it reads',
  ],
  [
    'a pause of the process times out a preface',
    'gateway/etcd/grpc/server.ts',
    'setImmediate(() => this.onPrefaceTimeout(client))',
    'this.onPrefaceTimeout(client)',
    grpc,
    'a pause of the process does not close a connection that has sent the rest of its preface meanwhile',
  ],
  [
    "a pause of the process times out a connection's first bytes",
    'transport/protocol-switch.ts',
    'setImmediate(onTimeout)',
    'onTimeout()',
    grpc,
    'a pause of the process does not close a connection that has sent its first bytes meanwhile',
  ],
  [
    'a stop drops a connection whose first call is on its way',
    'gateway/etcd/grpc/server.ts',
    'socket.isClosed || this.isClosed',
    'socket.isClosed || this.isDraining',
    grpc,
    'a call that arrives with its preface is served during a drain, and not after the close',
  ],
];

export const http2Mutants: readonly Mutant[] = rows.map(([name, file, find, replace, test, title], at) => ({
  id: `H2-${at + 1}`,
  name,
  edits: [{ file, find, replace }],
  test: { file: test, name: title },
}));
