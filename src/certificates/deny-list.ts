// Parses the deny list. Each line has a URI (`kvorum://shop/node/n1`) or the SHA-256 fingerprint of a
// certificate or a key, which may be that of a CA. `#` begins a comment.

import { KvorumError } from '../base/errors.js';
import { isWideText, wideTextMessage } from '../base/file-text.js';
import { parseIdentityUri } from './identity.js';
import type { TextWithSource } from './pem.js';

export interface DenyList {
  /** The entries, in the form of `IdentityRules.denied`. */
  readonly entries: Set<string>;
  /** The problem with the first invalid line. */
  readonly problem: string | undefined;
}

/** What precedes the digits in the output of `openssl x509 -fingerprint`, `openssl dgst` and similar tools. */
const fingerprintLabel = /^sha2?-?256(?: fingerprint|\(.*\))?\s*[=:]/i;

/**
 * The entries of the list. Throws `CONFIG` for a line that is not valid or names another cluster than
 * `cluster`, because the certificate it was meant to deny would still be trusted.
 */
export function checkDenyList(file: TextWithSource, cluster?: string): Set<string> {
  const { entries, problem } = parseDenyList(file, cluster);
  if (problem !== undefined) throw new KvorumError('CONFIG', problem);
  return entries;
}

/** As `checkDenyList`, but returns the valid entries even if other lines are not valid. */
export function parseDenyList({ source, text }: TextWithSource, cluster?: string): DenyList {
  const entries = new Set<string>();
  let problem = isWideText(text) ? `${source} ${wideTextMessage}` : undefined;
  for (const [index, line] of text.split(/\r\n|[\r\n\u0085\u2028\u2029]/).entries()) {
    const entry = line.replace(/#.*$/, '').trim().replace(/^URI:/, '');
    if (entry === '') continue;
    const digits = entry.replace(fingerprintLabel, '').replace(/[:\s]/g, '').toLowerCase();
    const identity = parseIdentityUri(entry);
    const where = `${source}: line ${index + 1}`;
    if (/^[0-9a-f]{64}$/.test(digits)) entries.add(digits);
    else if (/^(?:sha1fingerprint=)?[0-9a-f]{40}$/.test(digits)) {
      problem ??= `${where} must be a SHA-256 fingerprint, not a SHA-1 fingerprint or a serial number: kvorum cert show prints it`;
    } else if (identity === undefined) {
      problem ??= `${where} must be a URI such as kvorum://shop/node/n1 or a SHA-256 fingerprint of 64 digits`;
    } else if (cluster !== undefined && identity.cluster !== cluster) {
      problem ??= `${where} must name the cluster ${cluster}`;
    } else entries.add(entry);
  }
  return { entries, problem };
}
