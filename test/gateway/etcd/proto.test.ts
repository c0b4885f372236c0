// The declarations against the .proto files of the `etcd3` package, and the codecs against protobufjs and noise.

import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { describe, expect, test } from 'vitest';
import { EtcdError, etcdErrors } from '../../../src/gateway/etcd/errors.js';
import { encodeStatusMessage, framePrefix, FrameReader, parseTimeout } from '../../../src/gateway/etcd/grpc/framing.js';
import { parseBody } from '../../../src/gateway/etcd/json/body.js';
import { decodeMessage, encodeMessage } from '../../../src/gateway/etcd/proto/binary.js';
import { fromJson, toJson } from '../../../src/gateway/etcd/proto/json.js';
import { grpcPath, methodNames, methods } from '../../../src/gateway/etcd/proto/methods.js';
import {
  getSchema,
  type FieldType,
  type MessageInit,
  type MessageName,
} from '../../../src/gateway/etcd/proto/schema.js';
import { iterations } from '../../iterations.js';

const etcd3 = dirname(createRequire(import.meta.url).resolve('etcd3/package.json'));
const root = new protobuf.Root().loadSync(join(etcd3, 'proto/rpc.proto'), { keepCase: true });
root.resolveAll();
const runs = { numRuns: iterations(3_000, 200) };

/** The package spells enum values in its own way. */
const plain = (name: string): string => name.replace('_', '').toLowerCase();
const protobufTypes: Record<string, string> = { key: 'bytes', bigInt64: 'int64', bigUint64: 'uint64' };

function typeNameOf(type: FieldType): string {
  if (type.kind === 'enum') return type.names.map((name, at) => `${plain(name)}=${at}`).join();
  return type.kind === 'message' ? type.name : (protobufTypes[type.kind] ?? type.kind);
}

function expectSameMessage(theirs: protobuf.Type, seen: Set<string>): void {
  if (seen.has(theirs.name)) return;
  seen.add(theirs.name);
  for (const { name, id, type, resolvedType, repeated, partOf } of theirs.fieldsArray) {
    const ours = getSchema(theirs.name as MessageName).fieldsByNumber[id];
    const expected =
      resolvedType instanceof protobuf.Enum
        ? Object.entries(resolvedType.values)
            .map(([value, at]) => `${plain(value)}=${at}`)
            .join()
        : (resolvedType?.name ?? type);
    expect(
      [ours?.name, ours && typeNameOf(ours.type), ours?.isRepeated, ours?.isOneof],
      `${theirs.name}.${name}`,
    ).toEqual([name, expected, repeated, Boolean(partOf)]);
    if (resolvedType instanceof protobuf.Type) expectSameMessage(resolvedType, seen);
  }
}

const sample: MessageInit<'TxnRequest'> = {
  compare: [
    { result: 'NOT_EQUAL', key: '\xff\0', version: 0, range_end: 'z' },
    { target: 'MOD', mod_revision: -1 },
  ],
  success: [
    {
      request_txn: {
        failure: [{ request_put: { key: 'k', value: Buffer.alloc(300, 7), lease: 2 ** 53 - 1 } }],
      },
    },
  ],
  failure: [{ request_range: {} }],
};

describe('protobuf', () => {
  test('every method and field of the etcd3 package is declared alike', () => {
    const seen = new Set<string>();
    for (const service of ['KV', 'Watch', 'Lease', 'Cluster', 'Maintenance', 'Auth']) {
      for (const method of root.lookupService(`etcdserverpb.${service}`).methodsArray) {
        const name = methodNames.find((one) => grpcPath(one) === `/etcdserverpb.${service}/${method.name}`);
        const kind = method.requestStream === true ? 'bidi' : method.responseStream === true ? 'serverStream' : 'unary';
        expect(name && methods[name]).toMatchObject({
          kind,
          request: method.requestType,
          response: method.responseType,
        });
        for (const type of [method.resolvedRequestType, method.resolvedResponseType])
          if (type) expectSameMessage(type, seen);
      }
    }
    expect(seen.size).toBeGreaterThan(90);
  });

  test('protobufjs reads what is encoded, and its encoding is decoded', () => {
    const type = root.lookupType('etcdserverpb.TxnRequest');
    const theirs = type.decode(encodeMessage('TxnRequest', sample));
    expect(type.toObject(theirs, { longs: String })).toMatchObject({
      compare: [{ result: 3, version: '0' }, { mod_revision: '-1' }],
      success: [{ request_txn: { failure: [{ request_put: { lease: '9007199254740991' } }] } }],
    });
    expect(decodeMessage('TxnRequest', Buffer.from(type.encode(theirs).finish()))).toMatchObject(sample);
  });

  test('unknown fields are skipped, enums may be packed, and the last member of a oneof wins', () => {
    expect(decodeMessage('WatchCreateRequest', Buffer.from('f80105' + '2a020001' + '2807', 'hex')).filters).toEqual([
      'NOPUT',
      'NODELETE',
      7,
    ]);
    expect(decodeMessage('Compare', Buffer.from('20052806', 'hex'))).toMatchObject({
      version: undefined,
      create_revision: 6,
    });
  });

  test('depth and the number of fields are bounded', () => {
    let deep: MessageInit<'TxnRequest'> = {};
    for (let depth = 0; depth < 20; depth++) deep = { success: [{ request_txn: deep }] };
    expect(() => decodeMessage('TxnRequest', encodeMessage('TxnRequest', deep))).toThrow(etcdErrors.tooManyOperations);
    expect(() => fromJson('TxnRequest', deep)).toThrow(etcdErrors.tooManyOperations);
    expect(() => decodeMessage('PutRequest', Buffer.alloc(140_000, '1801', 'hex'))).toThrow(etcdErrors.requestTooLarge);
    expect(() => parseBody(Buffer.alloc(70_000, '['))).toThrow(etcdErrors.requestTooLarge);
  });

  test('the largest int64 survives decoding and encoding', () => {
    const limitField = Uint8Array.of(0x18, ...Array<number>(8).fill(0xff), 0x7f);
    expect(encodeMessage('RangeRequest', decodeMessage('RangeRequest', limitField))).toEqual(limitField);
  });

  test('corrupt input is decoded to a message that can be encoded, or is rejected with a status', async () => {
    const edits = fc.array(fc.tuple(fc.nat(60), fc.nat(255)), { minLength: 1, maxLength: 4 });
    const property = fc.property(edits, fc.nat(400), (changes, length) => {
      const input = encodeMessage('TxnRequest', sample).slice(0, length < 200 ? undefined : length - 200);
      for (const [at, byte] of changes) input[at] = byte;
      let decoded;
      try {
        decoded = decodeMessage('TxnRequest', input);
      } catch (error) {
        return error instanceof EtcdError;
      }
      return encodeMessage('TxnRequest', decoded) instanceof Uint8Array;
    });
    await fc.assert(property, runs);
  });
});

describe('gRPC framing', () => {
  const cuts = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 });
  function readAll(reader: FrameReader, input: Buffer, sizes: number[]): Buffer[] {
    const messages: Buffer[] = [];
    for (let at = 0, piece = 0; at < input.length; piece++) {
      messages.push(...reader.read(input.subarray(at, (at += sizes[piece % sizes.length] ?? 1))));
    }
    return messages;
  }

  test('messages arrive whole and unchanged however the stream is cut', async () => {
    const property = fc.property(fc.array(fc.uint8Array({ maxLength: 100, size: 'max' })), cuts, (messages, sizes) => {
      const reader = new FrameReader(100);
      const found = readAll(reader, Buffer.concat(messages.flatMap((one) => [framePrefix(one.length), one])), sizes);
      return (
        reader.retainedBytes === 0 &&
        found.length === messages.length &&
        messages.every((one, at) => found[at]?.equals(one))
      );
    });
    await fc.assert(property, runs);
  });

  test('noise is rejected with a status, or held in bounded memory', async () => {
    const noise = fc.array(fc.oneof({ weight: 5, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.nat(255) }), {
      maxLength: 300,
      size: 'max',
    });
    const property = fc.property(noise, cuts, (input, sizes) => {
      const reader = new FrameReader(100);
      try {
        readAll(reader, Buffer.from(input), sizes);
        return reader.retainedBytes <= 105;
      } catch (error) {
        return error instanceof EtcdError;
      }
    });
    await fc.assert(property, runs);
  });

  test('timeouts and status messages', () => {
    expect([undefined, '2S', '1500u', '1H'].map(parseTimeout)).toEqual([Infinity, 2_000, 1.5, 3_600_000]);
    for (const header of ['', 'S', '-1S', '123456789S', '1s']) expect(() => parseTimeout(header)).toThrow(EtcdError);
    expect(encodeStatusMessage('a: 5% é\r\n')).toBe('a: 5%25 %C3%A9%0D%0A');
  });
});

describe('JSON', () => {
  test('output has declared names, base64 and integers as text, and no zero values', () => {
    const json = toJson('WatchResponse', {
      header: {},
      watch_id: -1n,
      created: false,
      events: [{ type: 'PUT', kv: { key: '\xff', version: 1 } }, { type: 'DELETE' }],
    });
    expect(JSON.stringify(json)).toBe(
      '{"header":{},"watch_id":"-1","events":[{"kv":{"key":"/w==","version":"1"}},{"type":"DELETE"}]}',
    );
    expect(fromJson('TxnRequest', toJson('TxnRequest', sample))).toMatchObject(sample);
  });

  test('input may have either spelling, numbers or text, null and unknown fields', () => {
    const json = {
      key: '_w',
      rangeEnd: 'YQ==\n',
      limit: '5',
      revision: 6,
      sort_order: 2,
      sortTarget: 'MOD',
      keys_only: null,
      retry: {},
    };
    expect(fromJson('RangeRequest', json)).toMatchObject({
      key: '\xff',
      range_end: 'a',
      limit: 5,
      revision: 6,
      sort_order: 'DESCEND',
      sort_target: 'MOD',
      keys_only: false,
    });
  });

  test.each([
    { key: 'not base64!' },
    { key: 'Y' },
    { key: 5 },
    { limit: 1.5 },
    { limit: '9223372036854775808' },
    { sort_order: 'UP' },
    { keys_only: 'yes' },
  ])('%j is rejected, naming the field', (json) => {
    expect(() => fromJson('RangeRequest', json)).toThrow(`RangeRequest.${Object.keys(json).join()} must be`);
  });

  test('a body holds any number of objects', () => {
    const parse = (body: string) => parseBody(Buffer.from(body));
    expect([parse(' \n'), parse('{"a":"}\\"{"}\n {"b":[{}]} ')]).toEqual([[], [{ a: '}"{' }, { b: [{}] }]]);
    for (const body of ['{', '{} x', '}{', '{"a":"']) expect(() => parse(body)).toThrow('invalid JSON request');
  });
});

test('a revision that was rounded is refused in every field, and an exact one in any notation is not', () => {
  const parse = (body: string) => parseBody(Buffer.from(body));
  for (const name of ['revision', 'start_revision', 'startRevision', 'mod_revision', 'min_create_revision']) {
    for (const rounded of ['1.8868301977355e+15', '1.88683019773545E15', '1.0000000000001e+14', '2e15'])
      expect(() => parse(`{"a":[{"${name}":${rounded}}]}`)).toThrow(/has been rounded.*--short-revisions/);
    for (const exact of ['1.886830197735451e+15', '1886830197735400.0', '9.9999999999999e+13', '5e3'])
      expect(parse(`{"${name}":${exact}}`)).toEqual([{ [name]: Number(exact) }]);
  }
  expect(parse('{"limit":1e15}')).toEqual([{ limit: 1e15 }]);
});

test('JSON numbers of 64 bits are exact', () => {
  const parse = (body: string) => parseBody(Buffer.from(body));
  const leaseId = (number: string) => fromJson('LeaseRevokeRequest', parse(`{"ID": ${number} }`)[0]).ID;
  for (const id of [2n ** 53n - 1n, 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n)]) expect(leaseId(`${id}`)).toBe(id);
  for (const invalid of [`${2n ** 63n}`, '9007199254740993.0', '1e18', '09007199254740993', '9'.repeat(30)])
    expect(() => leaseId(invalid), invalid).toThrow('invalid JSON request');
  const largest = 2n ** 64n - 1n;
  expect(fromJson('MemberRemoveRequest', parse(`{"ID":${largest}}`)[0]).ID).toBe(largest);
  expect(parse(`{"a":[${largest},"é ${largest}",0.12345678901234567]} {"b":${largest}}`)).toEqual([
    { a: [largest, `é ${largest}`, Number('0.12345678901234567')] },
    { b: largest },
  ]);
  expect(() => fromJson('AuthenticateRequest', parse(`{"name":${largest}}`)[0])).toThrow('must be a string');
});
