// Certificate requests, which let a private key stay off the CA's machine. The format is:
//
//   kvorum certificate request 1
//   identity kvorum://shop/node/n1
//   hosts db1.example.com 10.0.0.1
//   -----BEGIN PUBLIC KEY-----
//   ...
//   -----END PUBLIC KEY-----
//   signature MEUCIQ...
//
// The `hosts` line is omitted if there are none. The base64 signature covers all preceding lines, and proves
// that the requester has the private key and that the request is unaltered. It does not prove the requester's
// identity: the CA's operator must verify that.

import { createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { KvorumError } from '../base/errors.js';
import type { TextWithSource } from './pem.js';
import { normalizeHost, hostsMax } from './hosts.js';
import { parseIdentityUri, identityUri } from './identity.js';
import type { Subject } from './issue.js';

const requestPemPattern = new RegExp(
  '^(kvorum certificate request 1\\n' +
    'identity (\\S+)\\n' +
    '(?:hosts (\\S+(?: \\S+)*)\\n)?' +
    '(-----BEGIN PUBLIC KEY-----\\n[A-Za-z0-9+/=\\n]+-----END PUBLIC KEY-----\\n))' +
    'signature ([A-Za-z0-9+/=]+)\\n*$',
);

/** Creates a request, signed with the requester's private `key`. */
export function createSigningRequest({ identity, hosts }: Omit<Subject, 'publicKey'>, key: KeyObject): string {
  const signedText = [
    'kvorum certificate request 1\n',
    `identity ${identityUri(identity)}\n`,
    hosts.length === 0 ? '' : `hosts ${hosts.join(' ')}\n`,
    createPublicKey(key).export({ type: 'spki', format: 'pem' }),
  ].join('');
  return `${signedText}signature ${sign(digestAlgorithm(key), Buffer.from(signedText), key).toString('base64')}\n`;
}

/** Parses and verifies a request. Throws `CONFIG`, naming the file and the problem. */
export function parseSigningRequest({ source, text }: TextWithSource): Subject {
  const reject = (problem: string): KvorumError => new KvorumError('CONFIG', `${source} ${problem}`);
  const [, signedText, uri = '', hostList = '', keyText = '', signature = ''] =
    requestPemPattern.exec(text.replaceAll('\r\n', '\n')) ?? [];
  if (signedText === undefined) {
    throw reject('is not a certificate request, or has an unsupported format: create it with this version of kvorum');
  }
  const publicKey = readPublicKey(keyText);
  if (publicKey === undefined) throw reject('has a public key that cannot be read: create a new request');
  if (!verify(digestAlgorithm(publicKey), Buffer.from(signedText), publicKey, Buffer.from(signature, 'base64'))) {
    throw reject('has an invalid signature (it was modified, or signed with another key): create a new request');
  }
  const identity = parseIdentityUri(uri);
  if (identity === undefined) throw reject(`asks for ${uri}, which names neither a node nor a user`);
  const hosts = hostList === '' ? [] : hostList.split(' ');
  const invalid = hosts.find((host) => normalizeHost(host) !== host);
  if (invalid !== undefined) throw reject(`asks for ${invalid}, which is not a valid host`);
  if (hosts.length > hostsMax) throw reject(`asks for ${hosts.length} hosts, over the limit of ${hostsMax}`);
  if (identity.kind === 'user' && hosts.length > 0)
    throw reject('asks for hosts, which a user certificate cannot have');
  return { identity, hosts, publicKey };
}

function readPublicKey(text: string): KeyObject | undefined {
  try {
    return createPublicKey(text);
  } catch {
    return undefined;
  }
}

/** Edwards-curve keys have a built-in digest. */
function digestAlgorithm({ asymmetricKeyType: kind }: KeyObject): 'sha256' | null {
  return kind?.startsWith('ed') === true ? null : 'sha256';
}
