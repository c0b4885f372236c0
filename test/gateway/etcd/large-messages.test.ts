// Large requests and responses are processed in slices, with the same result as all at once.

import { expect, test } from 'vitest';
import type { ApiContent, ApiRequest } from '../../../src/base/http.js';
import { JsonGateway } from '../../../src/gateway/etcd/json/gateway.js';
import { encodeMessage } from '../../../src/gateway/etcd/proto/binary.js';
import { toJson } from '../../../src/gateway/etcd/proto/json.js';
import type { MessageInit } from '../../../src/gateway/etcd/proto/schema.js';
import { encodeInSlices, largeResponseBytes, stringifyInSlices } from '../../../src/gateway/etcd/proto/slices.js';
import type { EtcdCall, EtcdServer } from '../../../src/gateway/etcd/service.js';
import { systemClock, systemEntropy, systemTimers } from '../../../src/server/platform.js';
import { contentToBytes, contentToText } from '../http/formats.js';
import { PerTickCounter } from './per-tick-counter.js';

const records = (length: number, value = Buffer.from('v')): MessageInit<'KeyValue'>[] =>
  Array.from({ length }, (_, at) => ({ key: `key ${at}`, value, version: at }));

const response: MessageInit<'TxnResponse'> = {
  header: { cluster_id: 2n ** 63n, revision: 7 },
  succeeded: true,
  responses: [
    { response_range: { header: {}, kvs: records(2_001), more: false, count: 2_001 } },
    { response_range: { kvs: [], count: 0 } },
    { response_put: { prev_kv: records(1)[0] } },
    {
      response_txn: {
        responses: [{ response_delete_range: { prev_kvs: records(3, Buffer.alloc(600_000)) } }],
      },
    },
    { response_txn: { responses: [] } },
  ],
};

async function collect(chunks: AsyncIterable<ApiContent> | undefined): Promise<Uint8Array[]> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks ?? []) all.push(contentToBytes(chunk));
  return all;
}

const collectJson: typeof encodeInSlices = (name, message, pause) => collect(stringifyInSlices(name, message, pause));

test.each([
  ['protobuf', encodeInSlices, () => encodeMessage('TxnResponse', response)],
  ['JSON', collectJson, () => Buffer.from(JSON.stringify(toJson('TxnResponse', response)))],
] as const)('%s is the same in slices, which end after 1,000 records or 1 MiB', async (_format, inSlices, atOnce) => {
  let pauses = 0;
  const pieces = await inSlices('TxnResponse', response, () => Promise.resolve(void pauses++));
  expect([Buffer.concat(pieces).equals(atOnce()), pauses]).toEqual([true, 3 + 2]);
});

function gatewayOf(respond: (call: EtcdCall) => object): JsonGateway {
  const server = {
    serveUnary: (_name: string, _request: unknown, call: EtcdCall) => Promise.resolve(respond(call)),
  };
  const env = { clock: systemClock, timers: systemTimers, entropy: systemEntropy };
  return new JsonGateway(server as EtcdServer, { env, classifyClient: () => 'user' });
}

function requestOf(path: string, json: object): ApiRequest {
  return {
    method: 'POST',
    path,
    query: '',
    headers: {},
    isSecure: false,
    identity: undefined,
    remote: { address: '127.0.0.1', isLocal: true },
    signal: new AbortController().signal,
    admit: () => undefined,
    readBodyBytes: () => Promise.resolve(Buffer.from(JSON.stringify(json))),
  };
}

test('the JSON gateway formats a large response as it is read, and reports the memory that it holds', async () => {
  const counter = new PerTickCounter();
  const kvs = new Array<object>(5_000).fill(counter.countingRecord());
  const gateway = gatewayOf((call) => {
    call.reservedMemoryBytes = largeResponseBytes;
    return { kvs };
  });
  const { stream, retainedBytes } = await gateway.handle(requestOf('/v3/kv/range', {}));
  expect([counter.highest, retainedBytes]).toEqual([0, largeResponseBytes]);
  const body = await collect(stream);
  expect(counter.highest).toBeLessThanOrEqual(1_000);
  expect(contentToText(body)).toBe(JSON.stringify({ kvs: kvs.map(() => ({ version: '1' })) }));
});

test('the JSON gateway does not parse large bodies that arrive together in one tick', async () => {
  const counter = new PerTickCounter();
  const gateway = gatewayOf(() => {
    counter.count();
    return {};
  });
  const put = () => gateway.handle(requestOf('/v3/kv/put', { key: 'YQ==', value: 'A'.repeat(40_000) }));
  const responses = await Promise.all([put(), put(), put()]);
  expect([responses.map(({ status }) => status), counter.highest]).toEqual([[200, 200, 200], 1]);
});
