// The HTTP transport of the chaos load, against a server that accepts only the client's newest certificate.

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { afterEach, expect, test } from 'vitest';
import { identityFilePaths } from '../../src/certificates/file-names.js';
import { HttpTransport } from '../../src/chaos/load/http-transport.js';
import { ensureLocalCertificates } from '../../src/cli/certificates/local.js';
import { renewCertificates } from '../../src/cli/certificates/renewal.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';
import { waitTimeoutMs } from '../waiting.js';

afterEach(cleanUpAll);

test('a refused certificate is read again, and a lasting refusal is returned', async () => {
  const { client } = ensureLocalCertificates(temporaryDirectory(), ['n1']);
  const directory = dirname(client.ca);
  const node = identityFilePaths(directory, { kind: 'node', name: 'n1' });
  const [ca, cert, key] = [client.ca, node.certificate, node.key].map((path) => readFileSync(path));
  let refusesAll = false;
  const server = createServer({ ca, cert, key, requestCert: true }, ({ socket }, response) => {
    const presented = (socket as TLSSocket).getPeerCertificate().fingerprint256;
    const isNewest = presented === new X509Certificate(readFileSync(client.cert)).fingerprint256;
    response.writeHead(isNewest && !refusesAll ? 200 : 403).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => server.close());
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = new HttpTransport([endpoint], client, new AbortController().signal);
  onCleanup(() => transport.close());
  const send = () =>
    transport.send(0, { method: 'GET', query: '', headers: {}, body: undefined, timeoutMs: waitTimeoutMs });

  expect(await send()).toMatchObject({ status: 200 });
  renewCertificates(directory, { names: [], renewsAll: true }, Date.now());
  expect(await send()).toMatchObject({ status: 200 });
  refusesAll = true;
  expect(await send()).toMatchObject({ status: 403 });
});
