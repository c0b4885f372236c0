// Large changes reach the watchers of a real node intact, although their connections share and slice the bytes.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:tls';
import { afterAll, expect, test } from 'vitest';
import { assertDefined } from '../../../src/base/assert.js';
import { ensureLocalCertificates } from '../../../src/cli/certificates/local.js';
import { LocalCluster } from '../../../src/local/local-cluster.js';
import { parseEvents } from '../../gateway/http/formats.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { cleanUpAll, connectTo, onCleanup, temporaryDirectory } from '../../e2e/processes.js';

afterAll(cleanUpAll);

/** The complete chunks of an HTTP response. */
function splitChunks(response: string): string[] {
  const chunks: string[] = [];
  for (let at = response.indexOf('\r\n\r\n') + 4; response.includes('\r\n', at);) {
    const start = response.indexOf('\r\n', at) + 2;
    at = start + parseInt(response.slice(at, start), 16) + 2;
    if (!(at <= response.length)) break;
    chunks.push(response.slice(start, at - 2));
  }
  return chunks;
}

test('over TLS, native, event-stream, long-poll and etcd JSON watchers get large and small changes in order', async () => {
  const [port = 0] = await freePorts(1);
  const directory = temporaryDirectory();
  const cluster = new LocalCluster({
    directory,
    ports: [port],
    logLevel: 'error',
    certificates: ensureLocalCertificates,
  });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  const files = assertDefined(cluster.tls, 'the certificates');
  const client = await connectTo(cluster.endpoints, files);
  const { revision } = await client.put('first', '');
  const tls = { ca: readFileSync(files.ca), cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const send = async (line: string, body = ''): Promise<() => string> => {
    const socket = connect({ host: '127.0.0.1', port, ...tls }).on('error', () => undefined);
    onCleanup(() => socket.destroy());
    let received = '';
    socket.setEncoding('latin1').on('data', (text: string) => (received += text));
    await once(socket, 'secureConnect');
    socket.write(
      `${line} HTTP/1.1\r\nhost: 127.0.0.1:${port}\r\n${body && `content-length: ${body.length}\r\n`}\r\n${body}`,
    );
    return () => received;
  };
  const create = JSON.stringify({ create_request: { key: btoa('a'), start_revision: revision + 1 } });
  const json = await send('POST /v3/watch', create);
  const events = await send(`GET /v1/watch?key=a&after=${revision}`);
  const poll = await send(`GET /v1/changes?key=a&after=${revision}&waitMs=50000&limit=1`);
  const native = [client.watch({ key: 'a' }), client.watch({ prefix: 'a' })];
  await Promise.all(native.map(({ started }) => started));

  const values = [300_000, 5, 9_000, 700_000, 5].map((length, at) =>
    `${at}-${length}-`.repeat(length).slice(0, length),
  );
  for (const value of values) await client.put('a', value);
  const expectValues = async (read: () => unknown[]): Promise<void> => {
    await until(() => read().length >= values.length, 'all changes');
    expect(read().map((value, at) => value === values[at])).toEqual(values.map(() => true));
  };
  for (const watch of native) {
    const received: unknown[] = [];
    for await (const batch of watch) {
      received.push(...batch.events.map(({ entry }) => entry?.text()));
      if (received.length >= values.length) break;
    }
    await expectValues(() => received);
  }
  await expectValues(() =>
    splitChunks(events())
      .flatMap(parseEvents)
      .flatMap(({ data }) => data.events ?? [])
      .map(({ value }) => value),
  );
  // Each chunk must be one message.
  type Result = { result: { events?: { kv: { value: string } }[] } };
  await expectValues(() =>
    splitChunks(json())
      .flatMap((chunk) => (JSON.parse(chunk) as Result).result.events ?? [])
      .map(({ kv }) => atob(kv.value)),
  );
  await until(() => poll().endsWith('}\n'), 'the long poll');
  expect(JSON.parse(poll().split('\r\n\r\n')[1] ?? '')).toMatchObject({
    events: [{ value: values[0] }],
    position: revision + 1,
  });
});
