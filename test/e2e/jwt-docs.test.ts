// Follows the steps for JWTs in docs/guides/access.md, with a key pair in the place of the issuer.

import { generateKeyPairSync, sign } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { blocksOf, readPage, root, sectionOf, withEndpoints } from './doc-examples.js';
import { cleanUpAll, startCommand, startProgram, temporaryDirectory } from './processes.js';

afterAll(cleanUpAll);

/** Writes the public key to `jwks.json`, and a token of the service account `orders` to `orders.jwt`. */
function issueToken(directory: string): void {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const keys = [{ ...publicKey.export({ format: 'jwk' }), kid: 'key-1' }];
  writeFileSync(join(directory, 'jwks.json'), JSON.stringify({ keys }));

  const header = { alg: 'RS256', kid: 'key-1' };
  const claims = {
    iss: 'https://kubernetes.default.svc.cluster.local',
    aud: 'kvorum',
    sub: 'system:serviceaccount:shop:orders',
    exp: Math.floor(Date.now() / 1000) + 3600,
  };
  const content = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const signature = sign('sha256', Buffer.from(content), privateKey).toString('base64url');
  writeFileSync(join(directory, 'orders.jwt'), `${content}.${signature}`);
}

const script = `
  kvorum() { "$NODE" "$CLI" "$@"; }
  kvorum access role put orders --read-write orders/
  kvorum access user put orders --role orders
  kvorum access user put admin --role root
  ADMIN_TOKEN=$(kvorum access token create admin --ttl 12h)
  KVORUM_TOKEN=$ADMIN_TOKEN kvorum access enable
  unset KVORUM_TOKEN
  export KVORUM_TOKEN_FILE=orders.jwt
  kvorum put orders/1 paid
  kvorum get orders/1
  kvorum put billing/1 free
`;

test('the steps of docs/guides/access.md give a JWT the rights of its user', async () => {
  const cwd = temporaryDirectory();
  const endpoints = (await freePorts(1)).map((port) => `127.0.0.1:${port}`);
  const section = withEndpoints(sectionOf(readPage('guides/access.md'), 'JWTs'), endpoints);
  writeFileSync(join(cwd, 'cluster.json'), blocksOf(section, 'json').join(''));
  issueToken(cwd);

  startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1'], { cwd });
  const environment = { NODE: process.execPath, CLI: join(root, 'bin/kvorum.js'), KVORUM_ENDPOINTS: endpoints.join() };
  const { code, stdout, stderr } = await startProgram('sh', ['-ec', script], { cwd, environment }).result;

  expect(stderr).toContain('the user "orders" lacks write access to the key "billing/1"');
  expect(stdout).toContain('paid');
  expect(code).toBe(7);
});
