// Other implementations of HTTP/2 as clients of a node, with and without TLS: nghttp2's tools, and nginx as a gRPC proxy.

import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { encodeFrame } from '../../../src/gateway/etcd/grpc/framing.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { planNodes } from '../../e2e/closed-nodes.js';
import { cleanUpAll, onCleanup, startProgram, temporaryDirectory } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { describeWithProgram } from '../programs.js';

const value = 'v'.repeat(900_000);
const grpcHeaders = ['-H', 'content-type: application/grpc', '-H', 'te: trailers'];

describe.each(['http', 'https'])('over %s', (scheme) => {
  let folder: string;
  let address: string;

  beforeAll(async () => {
    folder = temporaryDirectory();
    const ca = caOf();
    const { cert, key } = issued(ca, 'node/n1', { hosts: ['localhost'] });
    const files = {
      'ca.crt': ca.pem,
      'node-n1.crt': cert,
      'node-n1.key': key,
      put: encodeFrame('PutRequest', { key: 'large', value: Buffer.from(value) }),
      'small-put': encodeFrame('PutRequest', { key: 'counted' }),
      range: encodeFrame('RangeRequest', { key: 'large' }),
    };
    for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
    const nodes = await planNodes(1, scheme === 'https' ? { name: 'shop', tls: { folder, clients: 'none' } } : {});
    address = (await nodes.start(0)).address.replace('127.0.0.1', 'localhost');
  });
  afterAll(cleanUpAll);

  async function callWith(program: string, method: string, body: string, ...flags: string[]): Promise<string> {
    const url = `${scheme}://${address}/etcdserverpb.KV/${method}`;
    const { code, stdout } = await startProgram(program, [...grpcHeaders, '-d', join(folder, body), ...flags, url])
      .result;
    expect(code).toBe(0);
    return stdout;
  }

  function connectDirectly(): Etcd3 {
    const credentials = { rootCertificate: readFileSync(join(folder, 'ca.crt')) };
    const client = new Etcd3({ hosts: `${scheme}://${address}`, ...(scheme === 'https' && { credentials }) });
    onCleanup(() => client.close());
    return client;
  }

  describeWithProgram('nghttp', 'nghttp', (nghttp) => {
    test.each([
      [[]],
      [['--padding=255', '--trailer=a: b']],
      [['--window-bits=10', '--connection-window-bits=12']],
      [['--header-table-size=0', '--header-table-size=8192', '--encoder-header-table-size=64']],
    ])('writes and reads a large value with %j', async (flags) => {
      expect(await callWith(nghttp, 'Put', 'put', '--verbose', '--null-out', ...flags)).toContain('grpc-status: 0');
      expect((await callWith(nghttp, 'Range', 'range', ...flags)).includes(value)).toBe(true);
    });

    test('is told that the 24 KiB of headers in its CONTINUATION frames exceed the limit', async () => {
      const log = await callWith(nghttp, 'Put', 'put', '--verbose', '--null-out', '--continuation');
      expect(log).toContain('exceeds the limit of 16384 bytes');
    });
  });

  describeWithProgram('h2load', 'h2load', (h2load) => {
    test('writes on many streams, and each write is applied once', async () => {
      const report = await callWith(h2load, 'Put', 'small-put', '-n', '2000', '-c', '4', '-m', '100', '--npn-list=h2');
      expect(report).toContain('2000 succeeded, 0 failed');
      expect((await connectDirectly().get('counted').exec()).kvs[0]?.version).toBe('2000');
    });
  });

  describeWithProgram('nginx', 'nginx', (nginx) => {
    test('passes on large calls, errors and watches over connections that it keeps', async () => {
      const directory = temporaryDirectory();
      // Under root, nginx's workers run as another user.
      chmodSync(directory, 0o755);
      const [port] = await freePorts(1);
      const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
      const config = `daemon off; pid nginx.pid; error_log stderr; events {}
        http {
          access_log off; ${paths.join(' ')}
          upstream node { server ${address.replace('localhost', '127.0.0.1')}; keepalive 4; }
          server { listen 127.0.0.1:${port} http2; location / { grpc_pass ${scheme.replace('http', 'grpc')}://node; } }
        }`;
      writeFileSync(join(directory, 'nginx.conf'), config);
      const running = startProgram(nginx, ['-p', directory, '-c', 'nginx.conf']);
      onCleanup(() => running.child.kill('SIGTERM') && running.result);
      const client = new Etcd3({ hosts: `127.0.0.1:${port}` });
      onCleanup(() => client.close());
      await until(
        () => client.put('ready').value('').exec(),
        'nginx to listen',
        () => running.stderr(),
      );
      const seen: boolean[] = [];
      const watcher = await client.watch().key('proxied').create();
      watcher.on('put', (entry) => seen.push(entry.value.toString() === value));
      for (let round = 0; round < 6; round++) {
        await client.put('proxied').value(value);
        expect((await client.get('proxied').string()) === value).toBe(true);
        await expect(client.get('proxied').revision(1e9).exec()).rejects.toThrow('future revision');
      }
      await until(() => seen.length === 6, 'the events');
      expect(seen).not.toContain(false);
      await watcher.cancel();
    });
  });
});
