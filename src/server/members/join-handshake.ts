// The join handshake between a new node and the leader, which is safe on an unencrypted connection. Both
// sides prove that they know the token, and the cluster secret is encrypted with a key that only they can
// derive. An eavesdropper learns nothing, even with later access to the token. Uses X25519 for key agreement,
// HMAC-SHA256 for the proofs and AES-256-GCM for encryption.

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  timingSafeEqual,
  type KeyObject,
} from 'node:crypto';
import { assertDefined } from '../../base/assert.js';
import type { Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { packValue, unpackArray } from '../../wire/codec.js';
import { bytesAt, checkArity, nodeIdAt, uintAt } from '../../wire/checks.js';
import type { JoinResponse } from '../../wire/clients/responses.js';
import type { JoinRequest } from '../../wire/clients/requests.js';
import { decodeBootstrap, encodeBootstrap } from '../../wire/commands/entry-codec.js';
import { entryLimits } from '../../wire/limits.js';
import type { JoinedMembership } from '../cluster/cluster-record.js';
import { ClusterSecret } from '../peers/secret.js';
import type { JoinToken } from './token.js';

const keyBytes = 32;
const nonceBytes = 12;
const tagBytes = 16;
/** The DER prefix of a 32-byte X25519 key (RFC 8410). */
const privateKeyPrefix = Buffer.from('302e020100300506032b656e04220420', 'hex');
const publicKeyPrefix = Buffer.from('302a300506032b656e032100', 'hex');

/** The fields of a join request that describe the joining node. */
export type JoiningNode = Omit<
  JoinRequest,
  'kind' | 'requestId' | 'timeoutMs' | 'tokenId' | 'expiresMs' | 'publicKey' | 'proof'
>;

type JoinFields = Omit<JoinRequest, 'kind' | 'requestId' | 'timeoutMs'>;

/** The joining node's side: builds the request and decrypts the response. */
export class JoinHandshake {
  readonly request: JoinFields;
  private readonly token: JoinToken;
  private readonly privateKey: KeyObject;

  constructor(node: JoiningNode, token: JoinToken, entropy: Entropy) {
    this.token = token;
    this.privateKey = privateKeyFromSeed(entropy.bytes(keyBytes));
    const { tokenId, expiresMs } = token;
    const fields = { ...node, tokenId, expiresMs, publicKey: exportPublicKey(this.privateKey) };
    this.request = { ...fields, proof: computeProof(token.key, fields) };
  }

  /** Throws `IDENTITY` if the responder does not know the token's key. */
  decryptMembership({ publicKey, sealed }: Pick<JoinResponse, 'publicKey' | 'sealed'>): JoinedMembership {
    const key = deriveSharedKey(this.privateKey, publicKey, this.token.key);
    const nonce = sealed.subarray(0, nonceBytes);
    const tag = sealed.subarray(sealed.length - tagBytes);
    const decipher = createDecipheriv('aes-256-gcm', key, nonce).setAuthTag(tag);
    let bytes: Buffer;
    try {
      const secretPart = sealed.subarray(nonceBytes, sealed.length - tagBytes);
      bytes = Buffer.concat([decipher.update(secretPart), decipher.final()]);
    } catch (cause) {
      throw new KvorumError(
        'IDENTITY',
        'the responding node could not prove that it belongs to the cluster that issued the token: check the address given with --join',
        { cause },
      );
    }
    return decodeMembership(bytes);
  }
}

/** Whether the sender holds the token. `key` is the token's key, derived from the cluster secret. */
export function hasValidProof(request: JoinFields, key: Uint8Array): boolean {
  const { proof, ...fields } = request;
  return timingSafeEqual(proof, computeProof(key, fields));
}

/**
 * Returns a function that encrypts the membership for the joining node. The key is derived first, so that an
 * unusable public key throws `IDENTITY` before the node is added.
 */
export function encryptMembershipFor(
  { publicKey }: Pick<JoinRequest, 'publicKey'>,
  tokenKey: Uint8Array,
  entropy: Entropy,
): (membership: JoinedMembership) => Pick<JoinResponse, 'publicKey' | 'sealed'> {
  const own = privateKeyFromSeed(entropy.bytes(keyBytes));
  const key = deriveSharedKey(own, publicKey, tokenKey);
  const nonce = entropy.bytes(nonceBytes);
  return (membership) => {
    const cipher = createCipheriv('aes-256-gcm', key, nonce);
    const secretPart = Buffer.concat([cipher.update(encodeMembership(membership)), cipher.final()]);
    return {
      publicKey: exportPublicKey(own),
      sealed: new Uint8Array(Buffer.concat([nonce, secretPart, cipher.getAuthTag()])),
    };
  };
}

function computeProof(key: Uint8Array, fields: Omit<JoinFields, 'proof'>): Uint8Array {
  const { name, instanceId, address, isLearner, replaces, formatLevelMax } = fields;
  const { tokenId, expiresMs, publicKey } = fields;
  const of = [name, instanceId, address, isLearner, replaces, formatLevelMax, tokenId, expiresMs, publicKey];
  return new Uint8Array(
    createHmac('sha256', key)
      .update(packValue(['kvorum join', ...of]))
      .digest(),
  );
}

function deriveSharedKey(own: KeyObject, other: Uint8Array, tokenKey: Uint8Array): Uint8Array {
  let shared: Buffer;
  try {
    const publicKey = createPublicKey({
      key: Buffer.concat([publicKeyPrefix, other]),
      format: 'der',
      type: 'spki',
    });
    shared = diffieHellman({ privateKey: own, publicKey });
  } catch (cause) {
    throw new KvorumError('IDENTITY', 'the other side of the join handshake sent an unusable public key', {
      cause,
    });
  }
  return new Uint8Array(hkdfSync('sha256', shared, tokenKey, 'kvorum join', keyBytes));
}

function privateKeyFromSeed(seed: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([privateKeyPrefix, seed]), format: 'der', type: 'pkcs8' });
}

function exportPublicKey(key: KeyObject): Uint8Array {
  const der = createPublicKey(key).export({ format: 'der', type: 'spki' });
  return new Uint8Array(der.subarray(publicKeyPrefix.length));
}

/** The sixth field is written only if access control is on, which implies that every member can read it. */
function encodeMembership(membership: JoinedMembership): Uint8Array {
  const { bootstrap, secret, memberId, members, isAccessEnabled } = membership;
  const { index, payload } = assertDefined(members, 'the membership for a joining node');
  const positions = [memberId, secret.toWireBytes(), encodeBootstrap(bootstrap), index, payload];
  return packValue(isAccessEnabled === true ? [...positions, true] : positions);
}

function decodeMembership(bytes: Uint8Array): JoinedMembership {
  const positions = unpackArray(bytes);
  const isAccessEnabled = positions[5] === true;
  checkArity(positions, isAccessEnabled ? 6 : 5, 'membership');
  const memberId: NodeId = nodeIdAt(positions, 0, 'memberId');
  const secret = new ClusterSecret(bytesAt(positions, 1, 'secret', keyBytes, keyBytes));
  const bootstrap = decodeBootstrap(bytesAt(positions, 2, 'bootstrap', entryLimits.bootstrapBytesMax));
  const payload = new Uint8Array(bytesAt(positions, 4, 'members', entryLimits.bootstrapBytesMax));
  const members = { index: uintAt(positions, 3, 'membersIndex'), payload };
  return { bootstrap, secret, memberId, members, ...(isAccessEnabled ? { isAccessEnabled } : {}) };
}
