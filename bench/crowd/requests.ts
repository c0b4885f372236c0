// The bytes that the raw connections of the benchmark `crowd` send on each API. The generator replaces `#####` with a
// number of five digits that differs between connections.

import { encodeFrame } from '../../src/gateway/etcd/grpc/framing.js';
import { encodeClientFrames } from '../../src/wire/clients/request-codec.js';
import type { ClientFrame } from '../../src/wire/clients/requests.js';
import { encodeWatchRequest, watchTopic } from '../../src/wire/clients/watches.js';
import { encodeSmallFrame } from '../../src/wire/small-frames.js';
import { localVersions } from '../../src/wire/versions.js';
import { ack, data, endStream, frame, headers, preface, settings } from '../../test/http2/peer.js';

export interface CrowdRequests {
  /** Makes the node admit the connection. */
  readonly opening: { readonly bytes: Buffer; readonly isWebSocket?: boolean };
  /** Opens a stream, or begins to wait. */
  readonly waiting: Buffer;
}

function nativeMessage(request: ClientFrame): Buffer {
  return Buffer.from(encodeSmallFrame(encodeClientFrames([request]), true));
}

function httpRequest(path: string, body = ''): Buffer {
  const fields = `host: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  return Buffer.from(`${body === '' ? 'GET' : 'POST'} ${path} HTTP/1.1\r\n${fields}\r\n\r\n${body}`);
}

function grpcCall(streamId: number, path: string, message: Buffer, flags = 0): Buffer {
  const fields = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    'content-type': 'application/grpc',
    hasleader: 'true',
  };
  return Buffer.concat([headers(streamId, 0, Object.entries(fields)), data(streamId, message, flags)]);
}

const argument = encodeWatchRequest({
  ranges: [{ start: 'k', end: 'l' }],
  from: 'now',
  revision: 0,
  sub: 0,
  only: 'all',
  keysOnly: false,
  previous: false,
  resync: false,
});
const range = grpcCall(1, '/etcdserverpb.KV/Range', encodeFrame('RangeRequest', { key: 'k' }), endStream);
const grpcOpening = { bytes: Buffer.concat([preface, settings(), frame('SETTINGS', ack, 0), range]) };
const httpOpening = { bytes: httpRequest('/v1/kv/k') };
export const nativeOpening = {
  bytes: nativeMessage({ kind: 'hello', ...localVersions, clusterId: undefined }),
  isWebSocket: true,
};

/** A native lock waiter is a watch to the node. */
export const requestsByCrowd: Readonly<Record<string, CrowdRequests>> = {
  'native-watch': {
    opening: nativeOpening,
    waiting: nativeMessage({ kind: 'openStream', requestId: 1, topic: watchTopic, argument, creditBytes: 65_536 }),
  },
  'http-watch': { opening: httpOpening, waiting: httpRequest('/v1/watch?prefix=k') },
  'http-poll': { opening: httpOpening, waiting: httpRequest('/v1/changes?prefix=k&waitMs=50000') },
  'http-lock': {
    opening: { bytes: httpRequest('/v3/lease/grant', '{"ID":#####,"TTL":600}') },
    waiting: httpRequest('/v1/locks', '{"name":"lock","lease":#####,"waitMs":50000}'),
  },
  'json-watch': { opening: httpOpening, waiting: httpRequest('/v3/watch', '{"create_request":{"key":"aw=="}}') },
  'grpc-streams': {
    opening: grpcOpening,
    waiting: Buffer.concat([
      grpcCall(3, '/etcdserverpb.Watch/Watch', encodeFrame('WatchRequest', { create_request: { key: 'k' } })),
      grpcCall(5, '/etcdserverpb.Lease/LeaseKeepAlive', encodeFrame('LeaseKeepAliveRequest', { ID: 1n })),
    ]),
  },
  'grpc-lock': {
    opening: grpcOpening,
    waiting: grpcCall(3, '/v3lockpb.Lock/Lock', encodeFrame('LockRequest', { name: 'lock' }), endStream),
  },
};
