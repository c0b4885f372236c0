// The client over TLS, against small in-process servers: which nodes it trusts, how it reports rejections,
// that it sends nothing before verification, and that credentials are reloaded while it runs.

import { createPrivateKey } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createTcpServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, TLSSocket, type TlsOptions as ServerTls } from 'node:tls';
import { inspect } from 'node:util';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import { connect, type ConnectOptions, type TlsOptions } from '../../src/client/index.js';
import { CredentialSource, type TlsCredentials } from '../../src/client/links/tls-credentials.js';
import { caOf, early, expired, foreignLeaf, issued, type TestCa } from '../certificates/helpers.js';
import { errorOf } from '../errors.js';
import { waitTimeoutMs, until } from '../waiting.js';
import { TinyServer } from './tiny-server.js';

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

const shop = caOf();
const outsider = caOf();
const node = issued(shop, 'node/n1', { hosts: ['db1.shop'] });
const local = issued(shop, 'node/n1', { hosts: ['127.0.0.1'] });
const user: TlsOptions = issued(shop, 'user/orders');

async function startServer(tls?: ServerTls, port?: number): Promise<TinyServer> {
  const server = await new TinyServer(port, tls).start();
  closing.push(() => server.stop());
  return server;
}

/** Speaks TLS and nothing else. `received`: what arrives once the handshake is done. */
async function startListener(tls: ServerTls): Promise<{ endpoint: string; received: string[] }> {
  const received: string[] = [];
  const server = createServer(tls, (socket) => {
    socket.on('error', () => undefined).on('data', (bytes) => received.push(String(bytes)));
  });
  server.on('tlsClientError', () => undefined);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closing.push(() => server.close());
  return { endpoint: `127.0.0.1:${(server.address() as { port: number }).port}`, received };
}

/** Waits for the client's error for the address, and returns it. */
async function reasonOf(endpoint: string, options: Partial<ConnectOptions> = {}): Promise<string> {
  const kv = await connect({ endpoints: [endpoint], lazy: true, ...options });
  closing.unshift(() => kv.close());
  const address = endpoint.replace(/^wss?:\/\//, '');
  return until(async () => {
    const error = await errorOf(kv.get('k', { timeoutMs: 50 }));
    const reason = (error.details['endpoints'] as Record<string, string>)[address];
    return reason === 'no response yet' ? undefined : reason;
  }, `what became of ${endpoint}`);
}

describe('a client with a certificate of the cluster', () => {
  test('reaches its nodes whatever their host names are, and members in the same way', async () => {
    const other = await startServer(issued(shop, 'node/n2'));
    const server = await startServer({ ...node, requestCert: true });
    other.nodeId = 'n2';
    server.otherMembers = [{ nodeId: 'n2', address: other.endpoint }];
    await using kv = await connect({ endpoints: [server.endpoint], tls: user, timeoutMs: waitTimeoutMs });
    await kv.put('k', 'v');
    const [socket] = server.secured;
    expect(socket?.authorized).toBe(true);
    expect(socket?.getPeerX509Certificate()?.subjectAltName).toBe('URI:kvorum://shop/user/orders');
    expect(socket?.alpnProtocol).toBe('http/1.1');
    await until(() => other.secured.length > 0 && other.connections > 0, 'the connection to the other member');
  });

  test.each<[string, RegExp, () => ServerTls]>([
    [
      'a node of another cluster',
      /it belongs to the cluster wares, not shop;/,
      () => {
        return issued(shop, 'node/n1', { cluster: 'wares', hosts: ['127.0.0.1'] });
      },
    ],
    [
      'a node of an authority that is not trusted',
      /its CA is not trusted here/,
      () => {
        return issued(outsider, 'node/n1');
      },
    ],
    [
      'another user',
      /its key usage does not allow this TLS role \(client or server\);/,
      () => issued(shop, 'user/stock'),
    ],
    [
      'a certificate that has expired',
      /the certificate or its CA has expired/,
      () => issued(shop, 'node/n1', { during: expired }),
    ],
    ['one that is not valid yet', /not valid yet/, () => issued(shop, 'node/n1', { during: early })],
  ])('rejects %s before sending any data', async (_what, message, shown) => {
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const { endpoint, received } = await startListener({ ...shown(), maxVersion });
      const reason = await reasonOf(endpoint, { tls: user });
      expect(reason).toMatch(/; certificate: .*(node n1|user stock), issued by .*authority, valid until .* GMT$/);
      expect(reason).toMatch(message);
      expect(received).toEqual([]);
    }
  });

  test('fails connect immediately when it trusts no endpoint, and waits while one may be valid', async () => {
    const { endpoint } = await startListener(issued(outsider, 'node/n1'));
    for (const tls of [user, () => user]) {
      expect(await errorOf(connect({ endpoints: [endpoint], tls, timeoutMs: 5_000 }))).toMatchObject({
        code: 'UNAVAILABLE',
        message: expect.stringMatching(/^no endpoint presented a certificate that .*CA is not trusted here/) as string,
      });
    }
    const good = await startServer(node);
    const options = { endpoints: [endpoint, good.endpoint], tls: user };
    await using kv = await connect({ ...options, timeoutMs: waitTimeoutMs });
    await kv.put('k', 'v');
    await good.stop();
    await expect(connect({ ...options, timeoutMs: 200 })).rejects.toThrow('no leader responded within');
  });

  test('sends its request to a verified node', async () => {
    const { endpoint, received } = await startListener(node);
    await using kv = await connect({ endpoints: [endpoint], tls: user, lazy: true });
    await until(() => received.join('').startsWith('GET /client HTTP/1.1'), 'the request');
    await kv.close();
  });
});

describe('a client without a certificate', () => {
  const tls = { ca: shop.pem };

  test('verifies the dialed host name, or the configured server name', async () => {
    const server = await startServer(local);
    await using kv = await connect({
      endpoints: [`wss://${server.endpoint}`],
      tls,
      timeoutMs: waitTimeoutMs,
    });
    await kv.put('k', 'v');
    expect((await kv.status({ timeoutMs: 1 })).principal).toBe('anonymous');
    const named = await startServer(node);
    const servername = 'db1.shop';
    const options = { endpoints: [named.endpoint], timeoutMs: waitTimeoutMs };
    await using other = await connect({ ...options, tls: { ...tls, servername } });
    await other.put('k', 'v');
    expect(named.secured[0]).toMatchObject({ servername });
  });

  test.each<[string, RegExp, TlsOptions, () => ServerTls]>([
    ['another host', /it is valid for URI:.*DNS:db1.shop, not for 127.0.0.1;/, tls, () => node],
    ['another name', /not for db2.shop;/, { ...tls, servername: 'db2.shop' }, () => node],
    [
      'a URI without a name',
      /names neither a node nor a user;/,
      tls,
      () => {
        return issued(shop, 'node/n 1', { hosts: ['127.0.0.1'] });
      },
    ],
    [
      'a user called localhost',
      /a user certificate must not be usable by a server/,
      { ...tls, servername: 'localhost' },
      () => foreignLeaf('user/stock', shop),
    ],
    ['an authority that Node does not know', /its CA is not trusted here/, {}, () => local],
  ])('refuses %s', async (_what, message, given, shown) => {
    const { endpoint, received } = await startListener(shown());
    expect(await reasonOf(endpoint, { tls: given })).toMatch(message);
    expect(received).toEqual([]);
  });

  test('uses the default CAs of Node for wss://', async () => {
    const { endpoint, received } = await startListener(local);
    expect(await reasonOf(`wss://${endpoint}`)).toMatch(/its CA is not trusted here/);
    expect(received).toEqual([]);
  });
});

describe('the error describes', () => {
  test('a node without TLS, and one with it', async () => {
    const plain = await startServer();
    expect(await reasonOf(plain.endpoint, { tls: user })).toMatch(
      /^does not speak TLS: either the node runs without TLS/,
    );
    const secure = await startServer(node);
    expect(await reasonOf(secure.endpoint)).toMatch(/a node that requires TLS \(wss:/);
  });

  test('a server that wants a certificate, and gets none', async () => {
    const server = await startServer({ ...local, requestCert: true, rejectUnauthorized: true });
    const reason = await reasonOf(server.endpoint, { tls: { ca: shop.pem } });
    expect(reason).toMatch(/^refused the TLS handshake: .*certificate required/);
  });

  test.each<[string, string, string]>([
    [
      'the line with which a node refuses it',
      'the certificate of x is refused\nmore\n',
      'the certificate of x is refused',
    ],
    ['no more than 1 KiB of it', 'x'.repeat(5_000), 'x'.repeat(1_024)],
    ['that there was none, once it has waited for it', '', 'HTTP status 403'],
  ])('%s', async (_what, body, line) => {
    // The connection stays open, and the body never ends.
    const server = createTcpServer((socket) => {
      socket
        .on('error', () => undefined)
        .once('data', () => {
          socket.write(`HTTP/1.1 403 Forbidden\r\ncontent-length: 1000000\r\n\r\n${body}`);
        });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closing.push(() => server.close());
    const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    expect(await reasonOf(endpoint)).toBe(`refused by the node: ${line}`);
  });
});

describe('a session', () => {
  test('is never resumed, whatever the node offers', async () => {
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const server = await startServer({ ...node, maxVersion });
      await using kv = await connect({ endpoints: [server.endpoint], tls: user, timeoutMs: waitTimeoutMs });
      for (let i = 0; i < 3; i++) {
        await kv.put('k', `${i}`);
        server.disconnect();
      }
      await kv.put('k', 'last');
      expect(server.secured.length).toBeGreaterThan(3);
      expect(server.secured.filter((socket) => socket.isSessionReused())).toEqual([]);
    }
  });

  test('that was resumed anyway is rejected', async () => {
    const reused = vi.spyOn(TLSSocket.prototype, 'isSessionReused').mockReturnValue(true);
    closing.push(() => reused.mockRestore());
    const { endpoint, received } = await startListener(issued(shop, 'node/n1', { cluster: 'wares' }));
    expect(await reasonOf(endpoint, { tls: user })).toMatch(/an earlier TLS session/);
    expect(received).toEqual([]);
  });
});

describe('certificates and keys', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-tls-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const file = (name: string, text: string | Buffer): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const { cert, key } = issued(shop, 'user/orders');

  test('are texts, bytes or files', async () => {
    const server = await startServer({ ...node, requestCert: true });
    const files = { ca: file('ca.crt', shop.pem), cert: file('own.crt', cert), key: file('own.key', key) };
    const encrypted = createPrivateKey(key).export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'open',
    });
    for (const tls of [
      files,
      { ca: Buffer.from(shop.pem), cert: new Uint8Array(Buffer.from(cert)), key: Buffer.from(key) },
      { ...files, key: encrypted, passphrase: 'open' },
    ]) {
      await using kv = await connect({ endpoints: [server.endpoint], tls, timeoutMs: waitTimeoutMs });
      await kv.put('k', 'v');
    }
    expect(server.secured.map((socket) => socket.authorized)).toEqual([true, true, true]);
  });

  const bare = key.replace(/-----.*-----\n/g, '');
  test.each<[string, RegExp, () => unknown]>([
    ['a file that is not there', /^tls.ca: \/none\/ca.crt is not PEM.*ENOENT$/, () => ({ ca: '/none/ca.crt' })],
    ['a folder', /EISDIR$/, () => ({ ca: directory })],
    ['a file that is too long', /more than 1048576 bytes/, () => ({ ca: file('long', Buffer.alloc(1_048_577)) })],
    ['a file of something else', /other has no certificate/, () => ({ ca: file('other', 'x') })],
    ['bytes that are no PEM', /^tls.ca has no certificate/, () => ({ ca: Buffer.from([1, 2]) })],
    ['a certificate without its key', /^tls.cert cannot be used without its key/, () => ({ ca: shop.pem, cert })],
    ['one without its authority', /^tls.cert cannot be used without the CA/, () => ({ cert, key })],
    ['one of another authority', /^tls.cert was not issued by/, () => ({ ca: outsider.pem, cert, key })],
    ['a key of another one', /does not belong to tls.cert$/, () => ({ ca: shop.pem, cert, key: local.key })],
    ['a key without its first line', /^tls.key: the given value/, () => ({ ca: shop.pem, cert, key: bare })],
    [
      'one on a single line',
      /^tls.key: the given value/,
      () => ({ ca: shop.pem, cert, key: bare.replaceAll('\n', '') }),
    ],
    [
      'a function that fails',
      /^tls: the function failed: no vault$/,
      () => () => {
        throw new Error('no vault');
      },
    ],
  ])('are refused before anything is dialed: %s', async (_what, message, given) => {
    const tls = given() as TlsOptions;
    const error = await errorOf(connect({ endpoints: ['127.0.0.1:1'], lazy: true, tls }));
    expect(error).toMatchObject({ code: 'CONFIG', message: expect.stringMatching(message) as string });
    // Neither a line of the key, nor what the system says with it.
    for (const line of bare.trim().split('\n')) expect(inspect(error)).not.toContain(line);
  });

  test('from a function that never resolves end with the timeout or signal of connect', async () => {
    const options = { endpoints: ['127.0.0.1:1'], tls: () => new Promise<TlsOptions>(() => undefined) };
    await expect(connect({ ...options, timeoutMs: 20 })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    const signal = AbortSignal.timeout(20);
    await expect(connect({ ...options, signal })).rejects.toMatchObject({ code: 'ABORTED' });
    await expect(connect({ ...options, signal })).rejects.toMatchObject({ code: 'ABORTED' });
  });
});

describe('a function that gives credentials', () => {
  test('is called again when the current credentials are no longer valid', async () => {
    const server = await startServer(node);
    let ca: TestCa = shop;
    let requested = 0;
    const tls = (): TlsOptions => {
      requested++;
      return issued(ca, 'user/orders');
    };
    await using kv = await connect({ endpoints: [server.endpoint], tls, timeoutMs: waitTimeoutMs });
    await kv.put('k', '1');
    expect(requested).toBe(1);
    await server.stop();
    ca = outsider;
    server.tls = issued(outsider, 'node/n1');
    await server.start();
    await kv.put('k', '2');
    expect(requested).toBe(2);
  });

  /** Named by their cluster. */
  const named = (clusterName: string): TlsCredentials => ({ clusterName }) as TlsCredentials;

  test('is called at most once a minute, or a second after a failure or lost connection', async () => {
    let nowMs = 0;
    let requested = 0;
    const request = (): Promise<TlsCredentials> => Promise.resolve(named(`${++requested}`));
    const source = new CredentialSource(named('0'), request, () => nowMs);
    const clusterAt = async (atMs: number): Promise<string | undefined> => {
      nowMs = atMs;
      const [{ clusterName }] = await Promise.all([source.current(), source.current()]);
      return clusterName;
    };
    expect(await clusterAt(59_999)).toBe('0');
    expect(await clusterAt(60_000)).toBe('1');
    expect(await clusterAt(119_999)).toBe('1');
    source.onHandshakeFailed(named('0'));
    expect(await clusterAt(119_999)).toBe('2');
    source.onHandshakeFailed(named('0'));
    expect(await clusterAt(120_998)).toBe('2');
    expect(await clusterAt(120_999)).toBe('3');
    expect(await clusterAt(180_998)).toBe('3');
    // The node may no longer accept them.
    source.onConnectionLost();
    expect(await clusterAt(180_998)).toBe('4');
    expect(await clusterAt(189_000)).toBe('4');
  });

  test('never blocks a dial for long, and its failure becomes a warning', async () => {
    const warnings: string[] = [];
    const onWarning = ({ name, message }: Error): void => void warnings.push(`${name}: ${message}`);
    process.on('warning', onWarning);
    closing.push(() => process.off('warning', onWarning));
    let nowMs = 0;
    const responses: ((response: TlsCredentials | Promise<TlsCredentials>) => void)[] = [];
    const request = (): Promise<TlsCredentials> => new Promise((resolve) => responses.push(resolve));
    const source = new CredentialSource(named('old'), request, () => nowMs);
    const current = async (): Promise<string | undefined> => (await source.current()).clusterName;
    nowMs = 60_000;
    // Waits briefly, then continues with the current credentials.
    expect(await current()).toBe('old');
    source.onHandshakeFailed(named('0'));
    nowMs = 119_999;
    expect(await current()).toBe('old');
    expect(responses).toHaveLength(1);
    nowMs = 120_000;
    const waiting = current();
    await until(() => responses.length === 2, 'the second question');
    // A result that arrives too late is ignored.
    responses[0]?.(named('late'));
    responses[1]?.(Promise.reject(new Error('no vault')));
    expect(await waiting).toBe('old');
    await until(() => warnings.length > 0, 'the warning');
    expect(warnings).toEqual([
      'KvorumWarning: the credentials for TLS were not renewed, and the old ones stay in use: no vault',
    ]);
    nowMs = 180_000;
    const next = current();
    await until(() => responses.length === 3, 'the third question');
    responses[2]?.(named('new'));
    expect(await next).toBe('new');
  });
});
