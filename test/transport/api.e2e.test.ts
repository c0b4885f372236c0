// APIs mounted on the listener: admission as clients, bounded bodies, streams and callers that misbehave.

import { once } from 'node:events';
import { ServerResponse } from 'node:http';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KvorumError } from '../../src/base/errors.js';
import type { ApiHandler, ApiRequest } from '../../src/base/http.js';
import type { TransportLimits } from '../../src/transport/limits.js';
import { until } from '../waiting.js';
import { openSocket, startNode, stopAll } from './harness.js';

afterEach(stopAll);

const mebibyte = 1_048_576;

/** Admits the connection and responds with the body, or with the code of the error. */
const echo: ApiHandler = async (request) => {
  try {
    request.admit();
    return { status: 200, headers: {}, body: await request.readBodyBytes(4 * mebibyte) };
  } catch (error) {
    return { status: 400, headers: {}, body: (error as KvorumError).code };
  }
};

async function start(handler: ApiHandler, limits: Partial<TransportLimits> = {}) {
  const node = await startNode({ limits });
  const seen: ApiRequest[] = [];
  node.network.mount('/api', (request) => {
    seen.push(request);
    return handler(request);
  });
  const send = async (head: string, body = '') => {
    const raw = await openSocket(node.port);
    raw.socket.write(`${head}\r\nhost: x\r\n\r\n${body}`);
    return raw;
  };
  return { node, seen, send, url: `http://${node.address}` };
}

describe('a mounted API', () => {
  it('gets its prefix and the paths under it, as they were sent', async () => {
    const { seen, send, url } = await start(echo);
    expect((await fetch(`${url}/api`)).status).toBe(200);
    expect((await fetch(`${url}/apis`)).status).toBe(404);
    const { text } = await send('GET /api/a//../%FF?x=%20+?y HTTP/1.1');
    await until(() => text().includes(' 200 '), 'the response');
    expect(seen[1]).toMatchObject({ method: 'GET', path: '/api/a//../%FF', query: 'x=%20+?y' });
  });

  it('counts an admitted connection as a client, up to the limit', async () => {
    const { node, send, url } = await start(echo, { clientsMax: 1, apiEvictableAfterMs: 3_600_000 });
    const first = await send('GET /api HTTP/1.1');
    await until(() => first.text().includes(' 200 '), 'the first response');
    expect(node.network.unauthenticatedCount).toBe(0);
    const second = await send('GET /api HTTP/1.1');
    await until(() => second.text().endsWith('OVERLOADED'), 'the rejection');
    first.socket.destroy();
    await until(async () => (await fetch(`${url}/api`)).ok, 'the free slot');
  });

  it('gives the slot of an idle connection to a new client, but not that of a busy one', async () => {
    const { seen, send, url } = await start(echo, {
      clientsMax: 1,
      apiEvictableAfterMs: 0,
      apiBodyTimeoutMs: 3_600_000,
    });
    const first = await send('PUT /api HTTP/1.1\r\ncontent-length: 1');
    await until(() => seen.length === 1, 'the first request');
    expect(await (await fetch(`${url}/api`)).text()).toBe('OVERLOADED');
    first.socket.write('x');
    await until(() => first.text().endsWith('x'), 'the first response');
    expect((await fetch(`${url}/api`)).status).toBe(200);
    await until(first.isClosed, 'the eviction');
  });

  it.each(['h2c', 'TLS/1.2', 'h2, HTTP/3'])('serves a request that offers an upgrade to %s', async (protocol) => {
    const { send } = await start(echo);
    const offer = `connection: Upgrade, HTTP2-Settings\r\nupgrade: ${protocol}\r\nhttp2-settings: AAEAAEAA`;
    const { socket, text } = await send(`PUT /api HTTP/1.1\r\n${offer}\r\ncontent-length: 3`, 'Ada');
    await until(() => text().endsWith('\r\n\r\nAda'), 'the response', text);
    socket.write(`PUT /api HTTP/1.1\r\nhost: x\r\n${offer}\r\ncontent-length: 3\r\n\r\nBob`);
    await until(() => text().endsWith('\r\n\r\nBob'), 'the second response', text);
    socket.write(`PUT /api HTTP/1.1\r\nhost: x\r\n${offer}\r\ntransfer-encoding: chunked\r\n\r\n2\r\nCy\r\n0\r\n\r\n`);
    await until(() => text().endsWith('\r\n\r\nCy'), 'the third response', text);
  });

  it('closes the connection without a status if the handler fails', async () => {
    const { send } = await start(() => Promise.reject(new Error('a bug')));
    const { text, isClosed } = await send('GET /api HTTP/1.1');
    await until(isClosed, 'the close');
    expect(text()).toBe('');
  });
});

describe('the body of an API request', () => {
  it('arrives whole up to the limit, and a larger one still gets its response', async () => {
    const { url } = await start(echo);
    const body = Buffer.alloc(4 * mebibyte, 'abcdefg');
    const whole = await fetch(`${url}/api`, { method: 'PUT', body });
    expect(body.equals(Buffer.from(await whole.arrayBuffer()))).toBe(true);
    const over = await fetch(`${url}/api`, { method: 'PUT', body: Buffer.alloc(4 * mebibyte + 1) });
    expect([await over.text(), over.headers.get('connection')]).toEqual(['TOO_LARGE', 'close']);
  });

  it('is limited when it is chunked', async () => {
    const { send } = await start(echo);
    const chunks = `100000\r\n${'x'.repeat(mebibyte)}\r\n`.repeat(5);
    const { text } = await send('PUT /api HTTP/1.1\r\ntransfer-encoding: chunked', chunks);
    await until(() => text().endsWith('TOO_LARGE'), 'the rejection');
  });

  it('is requested with 100 Continue only if it is read', async () => {
    const { send } = await start(echo);
    const small = await send('PUT /api HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 3');
    await until(() => small.text().startsWith('HTTP/1.1 100 '), 'the invitation');
    const large = await send('PUT /api HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 99999999');
    await until(() => large.text().endsWith('TOO_LARGE'), 'the rejection');
    expect(large.text()).toMatch(/^HTTP\/1\.1 400 /);
  });

  it('times out although it trickles', async () => {
    const { send } = await start(echo, { apiBodyTimeoutMs: 50 });
    const { socket, text } = await send('PUT /api HTTP/1.1\r\ncontent-length: 1000000');
    await until(() => socket.write('x') && text().endsWith('TIMEOUT'), 'the timeout');
  });

  it('is refused if it is large and waiting requests nearly fill the buffer budget', async () => {
    const waiting: (() => void)[] = [];
    let sentCount = 0;
    const handler: ApiHandler = async (request) => {
      const body = await request.readBodyBytes(mebibyte).then(
        () => 'served',
        ({ code }: { code: string }) => code,
      );
      if (request.method === 'POST') await new Promise<void>((resolve) => waiting.push(resolve));
      return { status: 200, headers: {}, body, onSent: () => sentCount++ };
    };
    const { send } = await start(handler, { bufferedBytesMax: 2_000_000 });
    const begin = (method: string, bytes: number) =>
      send(`${method} /api HTTP/1.1\r\ncontent-length: ${bytes}`, 'x'.repeat(bytes));
    const put = async (bytes: number) => {
      const { text } = await begin('PUT', bytes);
      return until(() => /served|OVERLOADED/.exec(text())?.[0], 'the response');
    };
    for (let count = 0; count < 17; count++) await begin('POST', 102_900);
    await until(() => waiting.length === 17, 'the requests to wait');
    expect([await put(100_000), await put(10_000), await put(2)]).toEqual(['OVERLOADED', 'served', 'served']);
    for (const resume of waiting) resume();
    await until(() => sentCount === 20, 'the responses to be sent');
    expect(await put(100_000)).toBe('served');
  });

  it('counts towards the shared buffer budget', async () => {
    const { send } = await start(echo, { bufferedBytesMax: mebibyte, apiBodyTimeoutMs: 3_600_000 });
    const head = `PUT /api HTTP/1.1\r\ncontent-length: ${4 * mebibyte}`;
    const { isClosed, text } = await send(head, 'x'.repeat(2 * mebibyte));
    await until(isClosed, 'the eviction');
    expect(text()).toBe('');
  });
});

describe('the response of an API', () => {
  it('counts what its stream holds towards the shared buffer budget, even on the heap', async () => {
    const usage = { ...process.memoryUsage(), arrayBuffers: 0, heapUsed: 2 * mebibyte };
    const spy = vi.spyOn(process, 'memoryUsage').mockReturnValue(usage);
    onTestFinished(() => spy.mockRestore());
    async function* waiting({ signal }: ApiRequest): AsyncGenerator<string> {
      yield 'first';
      await once(signal, 'abort');
    }
    const handler: ApiHandler = (request) =>
      Promise.resolve({ status: 200, headers: {}, stream: waiting(request), retainedBytes: 2 * mebibyte });
    const { send } = await start(handler, { bufferedBytesMax: mebibyte });
    await until((await send('GET /api HTTP/1.1')).isClosed, 'the eviction');
  });

  it('is produced only as fast as it is read, and ends if it is never read', async () => {
    let [parts, hasEnded] = [0, false];
    async function* endless(): AsyncGenerator<Uint8Array> {
      try {
        for (; ; parts++) yield await Promise.resolve(new Uint8Array(mebibyte));
      } finally {
        hasEnded = true;
      }
    }
    const handler: ApiHandler = () => Promise.resolve({ status: 200, headers: {}, stream: endless() });
    const { send } = await start(handler, { apiStallTimeoutMs: 50 });
    (await send('GET /api HTTP/1.1')).socket.pause();
    await until(() => hasEnded, 'the end of the stream');
    expect(parts).toBeLessThan(64);
  });

  it('that is never read frees its connection', async () => {
    const body = new Uint8Array(64 * mebibyte);
    const handler: ApiHandler = () => Promise.resolve({ status: 200, headers: {}, body });
    const { node, seen, send } = await start(handler, { apiStallTimeoutMs: 50 });
    (await send('GET /api HTTP/1.1')).socket.pause();
    await until(() => seen.length === 1 && node.network.unauthenticatedCount === 0, 'the close');
  });

  it('leaves no stall timeout on a request that arrives before it is flushed', async () => {
    const body = new Uint8Array(32 * mebibyte);
    const handler: ApiHandler = ({ path }) =>
      path === '/api' ? Promise.resolve({ status: 200, headers: {}, body }) : new Promise(() => undefined);
    const { seen, send } = await start(handler);
    const ends = vi.spyOn(ServerResponse.prototype, 'end');
    onTestFinished(() => ends.mockRestore());
    const { socket } = await send('GET /api HTTP/1.1');
    socket.removeAllListeners('data').pause();
    const response = await until(() => ends.mock.contexts[0] as ServerResponse | undefined, 'the response');
    const serverSocket = response.req.socket;
    socket.write('GET /api/waiting HTTP/1.1\r\nhost: x\r\n\r\n');
    await until(() => seen.length === 2, 'the second request');
    expect(serverSocket.timeout).toBeGreaterThan(0);
    socket.resume();
    await until(() => response.socket === null, 'the end of the first response');
    expect(serverSocket.timeout).toBe(0);
    socket.destroy();
  });

  it.each(['the caller disconnects', 'the node is stopping'])('is aborted when %s', async (how) => {
    async function* waiting({ signal }: ApiRequest): AsyncGenerator<string> {
      yield 'first';
      if (!signal.aborted) await once(signal, 'abort');
      yield 'last';
    }
    const handler: ApiHandler = (request) => Promise.resolve({ status: 200, headers: {}, stream: waiting(request) });
    const { node, seen, send } = await start(handler);
    const { socket, text, isClosed } = await send('GET /api HTTP/1.1');
    await until(() => text().includes('first'), 'the first part');
    if (how === 'the node is stopping') await node.network.stop();
    else socket.destroy();
    await until(() => seen[0]?.signal.aborted === true && isClosed(), 'the abort');
    expect(text().includes('last')).toBe(how === 'the node is stopping');
  });
});
