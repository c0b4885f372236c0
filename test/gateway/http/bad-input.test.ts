// Invalid and hostile requests get an error that names the cause, and change nothing.

import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { errorCodes, KvorumError, type ErrorCode } from '../../../src/base/errors.js';
import { parseJsonStrictly } from '../../../src/base/json.js';
import { toTransactionOperation } from '../../../src/client/transactions/operations.js';
import { decodeCursor, encodeCursor } from '../../../src/gateway/http/cursor.js';
import {
  parseCondition,
  parseGuard,
  parseIdempotencyKey,
  parseLastEventId,
} from '../../../src/gateway/http/headers.js';
import { parseJsonBody } from '../../../src/gateway/http/json-body.js';
import { HttpError, toProblem } from '../../../src/gateway/http/problem.js';
import { Router } from '../../../src/gateway/http/router.js';
import { routes } from '../../../src/gateway/http/routes/index.js';
import { forEachParameter } from '../../../src/gateway/http/target.js';
import { transactionSchema } from '../../../src/gateway/http/transaction-document.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { iterations } from '../../iterations.js';
import { HttpCaller } from './caller.js';

let http: HttpCaller;
beforeAll(async () => {
  http = await HttpCaller.start({
    hosts: ['KV.example.com', 'proxy:8443'],
    origins: ['https://admin.example.com'],
  });
});
afterAll(() => http.close());

describe('a request is rejected without effect', () => {
  afterEach(async () => expect((await http.get('/range')).json).toMatchObject({ revision: 0 }));

  test.each<[string, string, number, string]>([
    ...['a//b', 'a/./b', 'a/../b', 'a/', '', '%2E%2e/b'].map((key): [string, string, number, string] => [
      'PUT',
      `/kv/${key}`,
      400,
      '?key=',
    ]),
    ['PUT', '/kv/a%2', 400, '%25'],
    ['PUT', '/kv?key=%zz', 400, '%25'],
    ['PUT', '/kv', 400, 'key is missing'],
    ['PUT', '/kv?key=', 400, 'must not be empty'],
    ['PUT', '/kv/a?key=b', 400, 'twice'],
    ['PUT', '/kv?key=a&%6Bey=a', 400, 'twice'],
    ['PUT', '/kv/a?ttl=5', 400, 'ttlMs'],
    ['PUT', '/kv/a?__proto__=5', 400, 'unknown parameter'],
    ['PUT', '/kv/a?ttlMs=0', 400, 'above 0'],
    ['PUT', '/kv/a?lease=1e3', 400, 'integer'],
    ['PUT', '/kv/a?lease=9007199254740993', 400, 'integer'],
    ['PUT', '/kv/a?lease=1&ttlMs=1000', 400, 'exclude'],
    ['DELETE', '/kv?prefix=a', 400, 'unknown parameter'],
    ['GET', '/kv/a?consistency=strong', 400, 'serializable'],
    ['GET', '/range?limit=1001', 400, '1000'],
    ['GET', '/range?reverse=yes', 400, 'true or false'],
    ['GET', '/range?prefix=a&start=a', 400, 'cannot be combined'],
    ['GET', '/range?cursor=abc', 400, 'next'],
    ['GET', '/changes?waitMs=50001', 400, '50000'],
    ['GET', '/watch?after=1&current', 400, 'exclude'],
    ['GET', '/watch?key=a&prefix=a', 400, 'cannot be combined'],
    ['GET', '/leases/x', 400, 'integer'],
    ['GET', '/leases/1/keep', 405, 'POST'],
    ['POST', '/kv/a', 405, 'GET, HEAD, PUT, DELETE'],
    ['DELETE', '/range', 405, 'GET'],
    ['GET', '/nothing', 404, 'openapi.json'],
  ])('%s %s', async (method, target, status, hint) => {
    const { json, headers } = await http.send(method, target);
    expect(json).toMatchObject({
      status,
      outcome: 'none',
      retryable: false,
      detail: expect.stringContaining(hint),
    });
    expect(headers['kvorum-revision']).toBe('0');
  });

  test.each<[string, Record<string, string>]>([
    ...['', '5', '*', '"x"', '"1", "2"', '"-1"', '"01"', '"9007199254740993"'].map(
      (tag): [string, Record<string, string>] => ['PUT', { 'if-match': tag }],
    ),
    ['PUT', { 'if-none-match': '"1"' }],
    ['PUT', { 'if-none-match': '*', 'if-match': '"1"' }],
    ['PUT', { 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' }],
    ['PUT', { 'kvorum-guard': 'lock' }],
    ['PUT', { 'kvorum-guard': '0 lock' }],
    ['PUT', { 'kvorum-guard': '1 a, 2 b' }],
    ['PUT', { 'idempotency-key': '' }],
    ['PUT', { 'idempotency-key': 'x'.repeat(256) }],
    ['DELETE', { 'if-none-match': '*' }],
    ['DELETE', { 'if-match': '"0"' }],
    ['GET', { 'if-none-match': '5' }],
  ])('%s with %j', async (method, headers) => {
    expect((await http.send(method, '/kv/a', { headers })).json).toMatchObject({
      status: 400,
      outcome: 'none',
    });
  });

  test('with a condition or a body that its route does not have', async () => {
    const write = { success: [{ put: 'a', value: '' }] };
    expect((await http.post('/txn', write, { headers: { 'if-match': '"1"' } })).status).toBe(400);
    expect((await http.send('DELETE', '/kv/a', { body: '{"ifRevision":1}' })).status).toBe(400);
  });

  test.each<[string, number, string]>([
    ['', 400, 'empty'],
    ['{"success":[', 400, 'line 1, column 13'],
    ['[]', 400, 'the body must be of type object'],
    ['{"compare":[],"compare":[]}', 400, 'duplicate key'],
    ['{"compares":[]}', 400, 'unknown field "compares"'],
    ['{"__proto__":{}}', 400, 'unknown field'],
    ['{"compare":[{"key":"a"}]}', 400, 'no condition'],
    ['{"compare":[{"key":"a","version":{}}]}', 400, 'version'],
    [
      '{"success":[{"get":"a"},{"transaction":{"failure":[{"put":null}]}}]}',
      400,
      'success[1].transaction.failure[0].put',
    ],
    ['{"success":[{"put":"a","valueBase64":"a b"}]}', 400, 'base64'],
    ['{"success":[{"put":"a","value":"","valueBase64":""}]}', 400, 'both'],
    ['{"success":[{"put":"a","value":"\\ud800"}]}', 400, 'surrogate'],
    ['{"success":[{"delete":{}}]}', 400, 'every key'],
    ['{"success":[{"delete":1.5,"previous":1}]}', 400, 'previous'],
    ['{"compare":[{"key":"a","modRevision":1.8868301977355e+15}]}', 400, '--short-revisions'],
    ['{"compare":[{"key":"a","createRevision":{"<":1.8868301977355e+15}}]}', 400, 'has been rounded'],
    ['{"success":[{"increment":"a","by":1.5}]}', 400, 'integer'],
    ['{"success":[{"increment":"a","max":1.5}]}', 400, 'integer'],
    ['{"success":[{"increment":"a","min":2,"max":1}]}', 400, 'must not be above max'],
    ['{"success":[{"put":"a","value":""},{"put":"a","value":""}]}', 400, 'a'],
  ])('with the transaction %s', async (body, status, hint) => {
    expect((await http.post('/txn', body)).json).toMatchObject({
      status,
      detail: expect.stringContaining(hint),
    });
  });

  test('if it is too large or too deep', async () => {
    const responses = [
      await http.put(`/kv/${'k'.repeat(4_097)}`, ''),
      await http.put('/kv/a', new Uint8Array(1_048_577)),
      await http.post('/txn', { ...Array.from({ length: 1_001 }, () => 0) }),
      await http.post('/txn', `{"success":[${'0,'.repeat(100_000)}0]}`),
      await http.post('/txn', `${'{"success":[{"transaction":'.repeat(4)}{}${'}]}'.repeat(4)}`),
    ];
    for (const { json } of responses) expect(json).toMatchObject({ status: 413, code: 'TOO_LARGE' });
    expect((await http.post('/txn', '['.repeat(100_000))).json.detail).toContain('64 levels');
  });

  test('if the node has no slot for its connection', async () => {
    const admit = (): void => {
      throw new KvorumError('OVERLOADED', 'no slot');
    };
    expect((await http.put('/kv/a', '', { admit })).json).toMatchObject({ status: 429, retryable: true });
  });
});

describe('the browser rules', () => {
  const statusWith = async (headers: Record<string, string | undefined>, isSecure = false) =>
    (await http.get('/whoami', { headers, isSecure })).status;

  test('accept only known names in Host, unless the connection has TLS', async () => {
    for (const host of ['10.0.0.1', '[::1]:80', 'LOCALHOST:1', 'kv-1.internal:9', 'kv.example.com:443', 'proxy:8443'])
      expect([host, await statusWith({ host })]).toEqual([host, 200]);
    for (const host of [
      'other.example',
      '127.0.0.1.other.example',
      'localhost.other.example',
      'a@127.0.0.1',
      'proxy',
      '',
      undefined,
    ])
      expect([host, await statusWith({ host })]).toEqual([host, 421]);
    expect(await statusWith({ host: 'other.example' }, true)).toBe(200);
  });

  test.each([false, true])('refuse the pages of other origins, with TLS %s', async (isSecure) => {
    const [own, other] = isSecure ? ['https', 'http'] : ['http', 'https'];
    expect(await statusWith({ origin: `${own}://127.0.0.1:7401` }, isSecure)).toBe(200);
    for (const origin of [`${other}://127.0.0.1:7401`, `${own}://127.0.0.1:7402`, 'null', '', 'https://other.example'])
      expect([origin, await statusWith({ origin }, isSecure)]).toEqual([origin, 403]);
    const sites = ['cross-site', 'same-site', 'same-origin', 'none'];
    const statuses = await Promise.all(sites.map((site) => statusWith({ 'sec-fetch-site': site }, isSecure)));
    expect(statuses).toEqual([403, 403, 200, 200]);
  });

  test('let a listed origin through its preflight request', async () => {
    const headers = { origin: 'https://admin.example.com', 'sec-fetch-site': 'cross-site' };
    const allowed = { 'access-control-allow-origin': headers.origin };
    expect(await http.send('OPTIONS', '/kv/a', { headers })).toMatchObject({
      status: 204,
      headers: { ...allowed, 'access-control-allow-headers': expect.stringContaining('If-Match') },
    });
    expect(await http.get('/kv/a', { headers })).toMatchObject({ status: 404, headers: allowed });
  });

  test('refuse a POST that a form could send', async () => {
    for (const { path, parameters } of routes.filter(({ method }) => method === 'POST')) {
      for (const type of [undefined, 'text/plain', 'text/plain; x=application/json', 'application/jsonp']) {
        const query = 'prefix' in parameters ? '?prefix=a/' : '';
        const target = path.slice('/v1'.length).replace('{id}', '1') + query;
        expect((await http.post(target, {}, { headers: { 'content-type': type } })).status).toBe(415);
      }
    }
  });

  test.each([{ origins: ['*'] }, { origins: ['https://a.example/'] }, { hosts: ['https://a'] }, { host: [] }])(
    'cannot be set to %j',
    (settings) => {
      const file = { members: [{ id: 'n1', address: '127.0.0.1:1' }], http: settings };
      expect(() => parseClusterConfig(file, 'file')).toThrow(/^file: http.* (must be|the fields are enabled)/);
    },
  );
});

test('an unknown outcome is 504 with every code, and no other outcome is', () => {
  for (const code of Object.keys(errorCodes) as ErrorCode[]) {
    const unknown = toProblem(new KvorumError(code, '', { outcome: 'unknown' }));
    expect(unknown).toMatchObject({ status: 504, outcome: 'unknown', retryable: false });
    expect(toProblem(new KvorumError(code, '')).status).not.toBe(504);
  }
});

describe('fuzzing', () => {
  const check = (property: fc.Property<[string]>): Promise<void> => fc.assert(property, { numRuns: iterations(300) });
  const textOf = (...parts: string[]) =>
    fc
      .array(
        fc.oneof(
          { weight: 9, arbitrary: fc.constantFrom(...parts) },
          fc.string({ unit: 'binary-ascii', maxLength: 2 }),
        ),
      )
      .map((list) => list.join(''));
  /** Returns `undefined` if the parser rejects its input as a caller's error. */
  const attempt = <T>(parse: () => T): T | undefined => {
    try {
      return parse();
    } catch (error) {
      if (!(error instanceof HttpError) && !KvorumError.is(error)) throw error;
      expect([400, 404, 405, 413]).toContain(toProblem(error).status);
      return undefined;
    }
  };

  test('a query that is accepted means what it means to URLSearchParams', async () => {
    await check(
      fc.property(textOf('&', '=', '+', '%', '%2B', '%26', '%3d', '%25', '4', '1', 'key'), (query) => {
        const pairs: string[][] = [];
        if (attempt(() => [forEachParameter(query, (...pair) => pairs.push(pair))]) === undefined) return;
        fc.pre(!/%[89a-f]/i.test(query));
        expect(pairs).toEqual([...new URLSearchParams(`&${query}`)]);
      }),
    );
  });

  test('a target is routed or rejected', async () => {
    const router = new Router(routes);
    const parts = textOf(
      '/kv',
      '/range',
      '/leases',
      '/keep',
      '/',
      '.',
      '%2e',
      '%',
      '1',
      '?',
      '&',
      'key=',
      'limit=',
      'cursor=',
    );
    await check(
      fc.property(parts, (target) => {
        const [path = '', query = ''] = `/v1${target}`.split('?');
        const match = attempt(() => router.match('GET', path));
        if (match === undefined) return;
        expect(
          path
            .split('/')
            .slice(1)
            .filter((segment) => /^(\.|%2e){0,2}$/i.test(segment)),
        ).toEqual([]);
        attempt(() => match.endpoint.parser.parse(match.pathParameter, query));
      }),
    );
  });

  test('a header is understood or rejected, and never ignored', async () => {
    const parsers = {
      'if-match': parseCondition,
      'if-none-match': parseCondition,
      'kvorum-guard': parseGuard,
      'idempotency-key': parseIdempotencyKey,
    };
    await check(
      fc.property(textOf('"', 'W/', '*', '1', '0', ' ', ',', '%ff', '%', '"7"', '\xff'), (value) => {
        for (const [name, parse] of Object.entries(parsers))
          expect(attempt(() => parse({ [name]: value }) ?? 'ignored')).not.toBe('ignored');
        attempt(() => parseLastEventId({ 'last-event-id': value }));
      }),
    );
  });

  test('a cursor is decoded only from its exact encoding', async () => {
    await check(
      fc.property(fc.string({ unit: 'binary-ascii', minLength: 1 }), (key) => {
        const text = encodeCursor({ revision: 7, key });
        expect(decodeCursor(text)).toEqual({ revision: 7, key });
        for (const other of [text.slice(0, -4), `${text}=`, key])
          expect(attempt(() => decodeCursor(other))).toBeUndefined();
      }),
    );
  });

  test('JSON that is accepted means what it means to JSON.parse', async () => {
    await check(fc.property(fc.json(), (text) => void expect(parseJsonStrictly(text)).toEqual(JSON.parse(text))));
    await check(
      fc.property(textOf('{', '}', '[', ']', '"a"', ':', ',', '1', '-', '.', 'e', 'null', '"', '\\', ' '), (text) => {
        const outcome = (parse: (json: string) => unknown): unknown => {
          try {
            return parse(text);
          } catch (error) {
            return (error as Error).name;
          }
        };
        expect([outcome(JSON.parse), 'SyntaxError']).toContainEqual(outcome(parseJsonStrictly));
      }),
    );
  });

  test('any document is a transaction or is rejected', async () => {
    const names = fc.constantFrom(
      ...'put get delete deleteBase64 range transaction success value valueBase64 key prefix by min max increment version = lease'.split(
        ' ',
      ),
    );
    const { object } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.constantFrom('a', 'YQ==', '', 1, -1.5, 1e30, true, null),
        tie('object'),
        fc.array(tie('object'), { maxLength: 1 }),
      ),
      object: fc.dictionary(names, tie('value'), { maxKeys: 2 }),
    }));
    const documents = fc
      .tuple(fc.constantFrom('compare', 'success'), object)
      .map(([branch, item]) => JSON.stringify({ [branch]: [item] }));
    await check(
      fc.property(
        documents,
        (text) => void attempt(() => toTransactionOperation(parseJsonBody(Buffer.from(text), transactionSchema))),
      ),
    );
  });
});
