// Decides which failed handshakes are reported to callers at once, because a retry cannot succeed.

import type { KvorumError } from '../../base/errors.js';
import { isProtocolMismatch } from '../../wire/versions.js';

/** Whether the error means that the node does not accept this client's identity or protocol version. */
export function isFinalRejection(error: KvorumError | undefined): boolean {
  return error !== undefined && (error.code === 'DENIED' || isProtocolMismatch(error));
}
