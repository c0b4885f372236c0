// Which JWTs a node accepts, and how it follows its JWKS file.

import { createHmac } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { createJwtVerifier } from '../../src/server/access/jwt-verifier.js';
import { isJwtNoLongerValid, type Principal } from '../../src/server/api/caller.js';
import type { JwtConfig } from '../../src/server/config/jwt.js';
import { encodePart, JwtIssuer, jwtSettings, replaceFile, writeJwks } from './jwt-issuer.js';

const [first, second] = [new JwtIssuer('first'), new JwtIssuer('second')];
const orders = 'kvorum://shop/user/orders';
const nowSeconds = Math.floor(Date.now() / 1_000);

async function setUp(settings: Partial<JwtConfig> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-jwks-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const jwks = join(directory, 'jwks.json');
  writeJwks(jwks, first);
  const time = { wallMs: nowSeconds * 1_000 };
  const events: string[] = [];
  const verifier = await createJwtVerifier({
    config: { ...jwtSettings, jwks, ...settings },
    certificateClusterName: 'shop',
    clock: { nowMs: () => 0, wallMs: () => time.wallMs },
    report: ({ kind }) => void events.push(kind),
  });
  const verify = (text: string) => new Promise<Principal | KvorumError>((done) => verifier.verify(text, done));
  const outcome = async (text: string): Promise<string> => {
    const result = await verify(text);
    return result instanceof KvorumError ? `${result.code}: ${result.message}` : result.name;
  };
  return { jwks, time, events, verifier, verify, outcome };
}

const [, claims = ''] = first.issue().split('.');
const symmetric = `${encodePart({ alg: 'HS256', kid: 'first' })}.${claims}`;

test.each([
  ['expired', first.issue({ exp: nowSeconds - 3_600 }), 'it has expired'],
  ['expired within the clock tolerance', first.issue({ exp: nowSeconds }), 'it has expired'],
  ['without an expiry', first.issue({ exp: undefined }), 'it lacks the claim "exp"'],
  ['with text as its expiry', first.issue({ exp: 'never' }), 'its claim "exp" is malformed'],
  ['not valid yet', first.issue({ nbf: nowSeconds + 61 }), 'check the clocks'],
  ['unsigned', `${encodePart({ alg: 'none' })}.${claims}.`, 'it must be signed with RS256 or ES256'],
  ['without its signature', first.issue().replace(/[^.]+$/, ''), 'no key in the JWKS file'],
  [
    'symmetric',
    `${symmetric}.${createHmac('sha256', JSON.stringify(first.jwk)).update(symmetric).digest('base64url')}`,
    'it must be signed with',
  ],
  ['signed with another key', second.issue({}, { kid: 'first', jwk: second.jwk }), 'no key in the JWKS file'],
  ['oversized', first.issue({ padding: 'x'.repeat(8_192) }), 'the limit is 8192'],
  ['of another issuer', first.issue({ iss: 'other' }), 'its issuer "other"'],
  ['for another audience', first.issue({ aud: 'other' }), 'its audience "other"'],
  ['of another subject', first.issue({ sub: 'constructor' }), 'its subject "constructor" is not listed'],
  ['malformed', 'a.b.c', 'it is malformed'],
])('a JWT is refused if it is %s', async (_what, text, reason) => {
  const { outcome, verifier } = await setUp();
  expect(await outcome(text)).toMatch(new RegExp(`^DENIED: .*${reason}`));
  expect(verifier.findVerified(text)).toBeUndefined();
});

test('each configured algorithm is accepted, with or without a key id, and no other', async () => {
  const { jwks, outcome } = await setUp({ algorithms: ['RS256', 'EdDSA'] });
  const issuers = [new JwtIssuer('rsa', 'RS256'), new JwtIssuer('ed', 'EdDSA')];
  writeJwks(jwks, first, ...issuers);
  for (const issuer of issuers) {
    expect(await outcome(issuer.issue())).toBe(orders);
    expect(await outcome(issuer.issue({}, { kid: undefined }))).toBe(orders);
  }
  expect(await outcome(first.issue())).toContain('it must be signed with RS256 or EdDSA');
});

test('the clock of the issuer may be ahead, but a login ends with its JWT', async () => {
  const { time, verifier, verify } = await setUp();
  const text = first.issue({ nbf: nowSeconds + 59, iat: nowSeconds + 59, exp: nowSeconds + 600 });
  const principal = await verify(text);
  time.wallMs += 599_999;
  expect(verifier.findVerified(text)).toBe(principal);
  time.wallMs++;
  expect(verifier.findVerified(text)).toBeUndefined();
});

test('a new key works at once, and removing a key ends its logins', async () => {
  const { jwks, time, outcome, verify } = await setUp();
  const principal = (await verify(first.issue())) as Principal;
  writeJwks(jwks, first, second);
  expect(await outcome(second.issue())).toBe(orders);
  expect(isJwtNoLongerValid(principal, time.wallMs)).toBe(false);
  writeJwks(jwks, second);
  expect(await outcome(first.issue())).toContain('no key in the JWKS file');
  expect(isJwtNoLongerValid(principal, time.wallMs)).toBe(true);
});

test.each([
  ['missing', undefined, 'ENOENT'],
  ['cut off', '{"keys": [', 'it must be a JSON object'],
  ['a shared secret', '{"keys": [{"kty": "oct", "k": "AAAA"}]}', 'a private or symmetric key'],
  ['without a usable key', '{"keys": [{"kty": "RSA", "n": "AQAB", "e": "AQAB"}]}', 'no usable signing key'],
  ['too large', ' '.repeat(1_048_577), 'the limit is 1048576'],
])('a JWKS file that is %s keeps the last keys and warns once', async (_what, text, reason) => {
  const { jwks, events, outcome, verifier } = await setUp();
  if (text === undefined) rmSync(jwks);
  else replaceFile(jwks, text);
  expect([await outcome(first.issue()), await outcome(first.issue())]).toEqual([orders, orders]);
  expect(verifier.warning).toContain(reason);
  writeJwks(jwks, second);
  expect(await outcome(second.issue())).toBe(orders);
  expect([verifier.warning, events]).toEqual(['', ['jwksReloadFailed', 'jwksReloaded']]);
});

test.each([
  [{ algorithms: ['HS256'] }, 'jwt.algorithms.0'],
  [{ audience: '' }, 'jwt.audience'],
  [{ subjects: { guest: 'anonymous' } }, 'jwt.subjects.guest'],
  [{ jwks: 'https://issuer.example/keys' }, 'must be a file'],
  [{ jwks: 'no-such-file.json' }, 'cannot use the JWKS file no-such-file.json'],
])('the settings %j stop a node from starting', async (settings, message) => {
  await expect(setUp(settings)).rejects.toMatchObject({
    code: 'CONFIG',
    message: expect.stringContaining(message) as string,
  });
});
