// Issues JWTs for tests. It signs with node:crypto, so that the node's library is not checked against itself.

import { generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import { renameSync, writeFileSync } from 'node:fs';

export const jwtSettings = {
  issuer: 'https://issuer.example',
  audience: 'kvorum',
  subjects: { 'system:serviceaccount:shop:orders': 'orders' },
};

export const encodePart = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

const generators = {
  ES256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  RS256: () => generateKeyPairSync('rsa', { modulusLength: 2_048 }),
  EdDSA: () => generateKeyPairSync('ed25519'),
};

export class JwtIssuer {
  readonly jwk: object;
  private readonly header: { readonly alg: string; readonly kid: string };
  private readonly key: KeyObject;

  constructor(kid: string, alg: keyof typeof generators = 'ES256') {
    const { privateKey, publicKey } = generators[alg]();
    this.key = privateKey;
    this.header = { alg, kid };
    this.jwk = { ...publicKey.export({ format: 'jwk' }), kid };
  }

  /** A token of the user `orders` that is valid for an hour, unless `claims` say otherwise. */
  issue(claims: object = {}, header: object = {}): string {
    const [sub] = Object.keys(jwtSettings.subjects);
    const usual = { iss: jwtSettings.issuer, aud: [jwtSettings.audience], sub, exp: Date.now() / 1_000 + 3_600 };
    const content = `${encodePart({ ...this.header, ...header })}.${encodePart({ ...usual, ...claims })}`;
    const key = { key: this.key, dsaEncoding: 'ieee-p1363' } as const;
    return `${content}.${sign(this.header.alg === 'EdDSA' ? null : 'sha256', Buffer.from(content), key).toString('base64url')}`;
  }
}

/** Replaces the file atomically, as the kubelet does. */
export function replaceFile(path: string, text: string): void {
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}

export function writeJwks(path: string, ...issuers: readonly JwtIssuer[]): void {
  replaceFile(path, JSON.stringify({ keys: issuers.map(({ jwk }) => jwk) }));
}
