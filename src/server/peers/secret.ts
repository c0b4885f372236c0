// The cluster secret: knowing it proves membership. The bootstrapping node generates it, and each member
// stores it only in its bootstrap record. It is not in log entry 1, which travels with the log, nor in
// snapshots. Only `toStoredText` and `toWireBytes` expose it; printing the object does not.

import { createHmac, timingSafeEqual } from 'node:crypto';
import { assert } from '../../base/assert.js';
import { toHex } from '../../base/bytes.js';
import type { Entropy } from '../../base/env.js';
import { proofBytes } from '../../wire/peers/frames.js';

export class ClusterSecret {
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    assert(bytes.length === proofBytes, `the cluster secret has an invalid length of ${bytes.length} bytes`);
    // Copy, so that the source buffer can be garbage-collected.
    this.#bytes = new Uint8Array(bytes);
  }

  static generate(entropy: Entropy): ClusterSecret {
    return new ClusterSecret(entropy.bytes(proofBytes));
  }

  /** Parses the output of `toStoredText`. Returns `undefined` for anything else. */
  static fromStoredText(text: unknown): ClusterSecret | undefined {
    if (typeof text !== 'string' || !/^[0-9a-f]{64}$/.test(text)) return undefined;
    return new ClusterSecret(Buffer.from(text, 'hex'));
  }

  /** The secret as stored in this node's bootstrap record. */
  toStoredText(): string {
    return toHex(this.#bytes);
  }

  /** The secret as sent to a node that the bootstrap record lists by address and instance id. */
  toWireBytes(): Uint8Array {
    return new Uint8Array(this.#bytes);
  }

  /** HMAC-SHA256. */
  computeProof(input: Uint8Array): Uint8Array {
    return new Uint8Array(createHmac('sha256', this.#bytes).update(input).digest());
  }

  /** Compared in constant time. */
  verifyProof(proof: Uint8Array, input: Uint8Array): boolean {
    return proof.length === proofBytes && timingSafeEqual(proof, this.computeProof(input));
  }
}
