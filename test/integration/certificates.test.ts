// Certificates and keys from the openssl program, and a TLS client on Bun.

import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { describeCertificates } from '../../src/cli/certificates/listing.js';
import { connect } from '../../src/client/index.js';
import { loadClusterFile, startServer } from '../../src/embedded/index.js';
import { makeCa, makeNode, makeUser } from '../certificates/pki.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs } from '../waiting.js';
import { describeWithProgram } from './programs.js';

function makeDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-pki-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** One node that reads `ca.crt`, `tls.crt` and `tls.key` from the directory. Returns its address. */
async function startNode(directory: string): Promise<string> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const tls = { folder: '.', cert: 'tls.crt', key: 'tls.key' };
  const config = { name: 'shop', tls, members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify(config));
  const cluster = loadClusterFile(join(directory, 'cluster.json'));
  const server = await startServer({
    nodeId: 'n1',
    cluster,
    dataDirectory: join(directory, 'n1'),
    logLevel: 'silent',
  });
  onTestFinished(() => server.stop());
  return address;
}

describeWithProgram('openssl', 'files from openssl', (openssl) => {
  test.each([
    ['RSA', 'genpkey -algorithm RSA'],
    ['P-384 with a parameters block', 'ecparam -name secp384r1 -genkey'],
    ['Ed25519', 'genpkey -algorithm ed25519'],
  ])('serve a node and a client: %s', async (_name, generateKey) => {
    const cwd = makeDirectory();
    const run = (message: string): string =>
      execFileSync(openssl, message.split(' '), { cwd, stdio: 'pipe' }).toString();
    const read = (name: string): string => readFileSync(join(cwd, name), 'utf8');
    const issue = (name: string, signer: string, extensions: string): void => {
      writeFileSync(join(cwd, 'extensions'), extensions);
      // The CAs keep one key type, so that a file mixes types.
      run(`${extensions.includes('CA:TRUE') ? 'ecparam -name prime256v1 -genkey' : generateKey} -out ${name}.key`);
      run(`req -new -key ${name}.key -subj /CN=${name} -out request`);
      run(`x509 -req -in request ${signer} -set_serial 1 -days 90 -extfile extensions -out ${name}.pem`);
    };
    const byIssuing = '-CA issuing.pem -CAkey issuing.key';
    issue('root', '-signkey root.key', 'basicConstraints=critical,CA:TRUE');
    issue('issuing', '-CA root.pem -CAkey root.key', 'basicConstraints=critical,CA:TRUE,pathlen:0');
    issue('tls', byIssuing, 'subjectAltName=URI:kvorum://shop/node/n1');
    issue('user', byIssuing, 'subjectAltName=URI:kvorum://shop/user/orders\nextendedKeyUsage=clientAuth');
    writeFileSync(join(cwd, 'ca.crt'), read('root.pem'));
    writeFileSync(join(cwd, 'tls.crt'), run('x509 -text -in issuing.pem') + run('x509 -text -in tls.pem'));
    const endpoints = [await startNode(cwd)];

    run('pkcs12 -export -in user.pem -inkey user.key -certfile issuing.pem -passout pass:x -out user.p12');
    const bundle = run('pkcs12 -in user.p12 -passin pass:x -passout pass:secret');
    const tls = { ca: read('issuing.pem'), cert: bundle, key: bundle, passphrase: 'secret' };
    await using kv = await connect({ endpoints, tls, timeoutMs: waitTimeoutMs });
    await kv.put('k', 'v');
    expect((await kv.get('k'))?.text()).toBe('v');
    await expect(connect({ endpoints, tls: { ...tls, cert: join(cwd, 'user.p12') } })).rejects.toThrow('it is binary');

    const [issuing, leaf] = describeCertificates(join(cwd, 'tls.crt'), Date.now());
    expect(leaf).toMatchObject({ identity: 'kvorum://shop/node/n1', signedBy: issuing?.fingerprint });
  });
});

describeWithProgram('bun', 'a client on Bun', (bun) => {
  const root = makeCa('root');
  const issuing = makeCa('issuing', { by: root });
  const [node, user] = [makeNode('n1', issuing), makeUser('orders', issuing)];
  const client = new URL('../../dist/client/index.js', import.meta.url).href;

  test('writes over TLS, and refuses a node that it must not trust', async () => {
    const cwd = makeDirectory();
    const own = { cert: user.pem + issuing.pem, key: user.keyPem };
    const attempts = [
      { ...own, ca: root.pem },
      { ...own, ca: issuing.pem },
      { ca: makeCa('other').pem },
      { ca: root.pem, servername: 'other.example' },
    ];
    const files = { 'ca.crt': root.pem, 'tls.crt': node.pem + issuing.pem, 'tls.key': node.keyPem };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
    const options = { endpoints: [await startNode(cwd)], timeoutMs: waitTimeoutMs };
    const program = `
      import { connect } from ${JSON.stringify(client)};
      for (const tls of ${JSON.stringify(attempts)}) {
        try {
          const kv = await connect({ ...${JSON.stringify(options)}, tls });
          await kv.put('k', 'v');
          await kv.close();
          console.log('written');
        } catch (error) {
          console.log(error.message);
        }
      }`;
    writeFileSync(join(cwd, 'service.mjs'), program);
    const { stdout } = await promisify(execFile)(bun, ['service.mjs'], { cwd });
    expect(stdout.trim().split('\n')).toEqual([
      'written',
      'written',
      expect.stringContaining('its CA is not trusted here'),
      expect.stringContaining('not for other.example'),
    ]);
  });
});
