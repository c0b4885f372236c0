// Recognizes an encrypted backup and finds the end of its header, which needs no key. The format is specified
// at https://age-encryption.org/v1.

import { KvorumError } from '../base/errors.js';

const ageMagic = 'age-encryption.org/';
const armorMagic = '-----BEGIN AGE';
/** The age library buffers a header of any size. This limit has space for over 100 post-quantum recipients. */
const headerBytesMax = 262_144;
/** The nonce of the payload, which follows the header. */
const nonceBytes = 16;

/** The type of the header stanza that names a backup's cluster. Other age programs skip it. */
export const clusterStanzaType = 'kvorum-cluster';

/** Whether a file that starts with these bytes is an age file. Twelve bytes are enough. */
export function isEncrypted(start: Buffer): boolean {
  return start.toString('latin1', 0, 12) === ageMagic.slice(0, 12);
}

/**
 * Reads the first chunks of a file: of an age file, at least its header and nonce. Rejects with `CORRUPT` if those
 * are incomplete or too large, and with `FORMAT` for the text form of age.
 */
export async function readFileStart(chunks: AsyncIterator<Uint8Array>): Promise<Buffer> {
  let start = Buffer.alloc(0);
  for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
    start = Buffer.concat([start, next.value]);
    if (start.length < ageMagic.length) continue;
    if (start.toString('latin1', 0, armorMagic.length) === armorMagic) {
      throw new KvorumError('FORMAT', 'the file is encrypted in the text form of age (--armor): run age --decrypt');
    }
    if (!isEncrypted(start)) return start;
    const headerBytes = findHeader(start)?.length;
    if (headerBytes !== undefined && start.length >= headerBytes + nonceBytes) return start;
    if (headerBytes === undefined && start.length > headerBytesMax) {
      throw new KvorumError('CORRUPT', `the encrypted backup is corrupt: its header exceeds ${headerBytesMax} bytes`);
    }
  }
  if (!isEncrypted(start)) return start;
  throw new KvorumError(
    'CORRUPT',
    `the encrypted backup is truncated: it ends in its header, after ${start.length} bytes`,
  );
}

/** The cluster id in the header of an encrypted backup. Only decryption authenticates it. */
export function findClusterId(start: Buffer): string | undefined {
  if (!isEncrypted(start)) return undefined;
  return new RegExp(`^-> ${clusterStanzaType} (\\S+)$`, 'm').exec(findHeader(start) ?? '')?.[1];
}

/** The header ends with the line that holds its MAC. */
function findHeader(start: Buffer): string | undefined {
  const limited = start.subarray(0, headerBytesMax);
  const macLine = limited.indexOf('\n--- ');
  const end = macLine === -1 ? -1 : limited.indexOf('\n', macLine + 1);
  return end === -1 ? undefined : limited.toString('latin1', 0, end + 1);
}
