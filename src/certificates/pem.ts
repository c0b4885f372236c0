// Reads certificates and private keys from PEM text (RFC 7468). It tolerates the whitespace changes that
// editors, YAML files and environment variables cause. A malformed block is an error and is never skipped. No
// error quotes the text, because the text may hold a key.

import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { KvorumError } from '../base/errors.js';

/** A text and its source (a file or an option), for error messages. */
export interface TextWithSource {
  readonly source: string;
  readonly text: string;
}

interface PemBlock {
  readonly label: string;
  readonly body: string;
  readonly line: number;
}

const markerPattern = /-----(BEGIN|END) ([A-Z0-9 #]{1,40})-----/g;
const malformedMarkerPattern = /-----(?:BEGIN|END)|(?:BEGIN|END)\sCERTIFICATE/;
/** The headers of a key encrypted in OpenSSL's traditional format, as step-ca writes it. */
const encryptionHeaderPattern = /Proc-Type: ?4,ENCRYPTED\s+DEK-Info: ?(\S+)/;

/** PEM blocks are ASCII, so without zeros and invalid bytes they read the same in UTF-8, UTF-16 and Latin-1. */
export function decodePemText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes).replace(/[\0\ufffd]/g, '');
}

/**
 * Returns all certificates in the text, in order, and ignores other blocks. Throws `CONFIG` if there is no
 * certificate or one is invalid.
 */
export function readCertificates(file: TextWithSource): X509Certificate[] {
  const { source } = file;
  const blocks = parsePemBlocks(file);
  const withTrust = blocks.find(({ label }) => label === 'TRUSTED CERTIFICATE');
  if (withTrust !== undefined) {
    throw configError(
      `${source}: line ${withTrust.line} has a certificate with OpenSSL trust settings, which are not supported: convert it with openssl x509 -in FILE`,
    );
  }
  const found = blocks.filter(({ label }) => /^(?:X509 )?CERTIFICATE$/.test(label));
  if (found.length > 0) return found.map((block) => parseCertificate(source, block));
  if (blocks.some(isPrivateKey)) {
    throw configError(`${source} is a key, and a certificate is needed (-----BEGIN CERTIFICATE-----)`);
  }
  throw configError(
    `${source} has no certificate in PEM (-----BEGIN CERTIFICATE-----)${describeContent(file, blocks)}`,
  );
}

/** The first private key of the text: PKCS #8, PKCS #1 or SEC 1, encrypted or not. Throws `CONFIG`. */
export function readKey(file: TextWithSource, passphrase?: string): KeyObject {
  const { source } = file;
  const blocks = parsePemBlocks(file);
  const block = blocks.find(isPrivateKey);
  if (block === undefined) {
    throw configError(
      `${source} has no private key in PEM (-----BEGIN PRIVATE KEY-----)${describeContent(file, blocks)}`,
    );
  }
  const { label, body, line } = block;
  const [headers = '', cipher] = encryptionHeaderPattern.exec(body) ?? [];
  const isEncrypted = cipher !== undefined || label.startsWith('ENCRYPTED');
  if (isEncrypted && passphrase === undefined) {
    throw configError(`${source} is encrypted: its passphrase is needed (KVORUM_KEY_PASSPHRASE, or passphrase in tls)`);
  }
  const bytes = decodeBlock(source, { label, line, body: body.replace(headers, '') });
  const key = encodePem(label, bytes, cipher && `Proc-Type: 4,ENCRYPTED\nDEK-Info: ${cipher}\n\n`);
  try {
    return createPrivateKey(passphrase === undefined ? key : { key, passphrase });
  } catch (cause) {
    // OpenSSL's error text is omitted, so that nothing about the key can leak into a message.
    const message = isEncrypted
      ? `${source} cannot be decrypted: wrong passphrase`
      : `${source} has a private key that cannot be read (${label}, line ${line})`;
    throw new KvorumError('CONFIG', message, {
      details: { code: (cause as NodeJS.ErrnoException).code },
    });
  }
}

export function encodePem(label: string, bytes: Uint8Array, headers = ''): string {
  const lines = Buffer.from(bytes)
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n');
  return `-----BEGIN ${label}-----\n${headers}${lines}-----END ${label}-----\n`;
}

function parsePemBlocks({ source, text }: TextWithSource): PemBlock[] {
  const blocks: PemBlock[] = [];
  let open: PemBlock | undefined;
  const unfinished = ({ label, line }: PemBlock): KvorumError =>
    configError(`${source} is incomplete: -----BEGIN ${label}----- in line ${line} has no END line`);
  for (const [index, content] of text.split(/\r\n|\r|\n/).entries()) {
    const line = index + 1;
    if (content.trimStart().startsWith('#')) continue;
    // Splitting on `markerPattern` gives text, then kind, label and text for each marker in the line.
    const parts = content.split(markerPattern);
    for (let at = 0; at < parts.length; at += 3) {
      const [between = '', kind, label = ''] = parts.slice(at, at + 3);
      if (malformedMarkerPattern.test(between)) {
        throw configError(`${source}: line ${line} is a malformed BEGIN or END line: each side needs five "-"`);
      }
      if (open !== undefined) open = { ...open, body: `${open.body}${between}\n` };
      if (kind === undefined) continue;
      if (open !== undefined && (kind === 'BEGIN' || label !== open.label)) throw unfinished(open);
      if (open !== undefined) blocks.push(open);
      else if (kind === 'END') {
        throw configError(`${source} is incomplete: -----END ${label}----- in line ${line} has no BEGIN line`);
      }
      open = kind === 'BEGIN' ? { label, body: '', line } : undefined;
    }
  }
  if (open !== undefined) throw unfinished(open);
  // JSON and .env files write a line break as a backslash and a letter.
  return blocks.map((block) => ({ ...block, body: block.body.replace(/\\[rn]/g, '\n') }));
}

function decodeBlock(source: string, { label, body, line }: PemBlock): Buffer {
  const base64 = body.replace(/\s/g, '');
  if (/^[A-Za-z0-9+/]+={0,2}$/.test(base64)) return Buffer.from(base64, 'base64');
  throw configError(`${source}: the ${label} block that begins in line ${line} is not valid base64`);
}

function parseCertificate(source: string, block: PemBlock): X509Certificate {
  const bytes = decodeBlock(source, block);
  try {
    return new X509Certificate(encodePem('CERTIFICATE', bytes));
  } catch (cause) {
    throw new KvorumError(
      'CONFIG',
      `${source} has a certificate that cannot be read: the one in line ${block.line} is corrupt or incomplete`,
      { cause },
    );
  }
}

function isPrivateKey({ label }: PemBlock): boolean {
  return label.endsWith('PRIVATE KEY');
}

/**
 * Describes what the file contains instead of the expected block. The result is appended to an error message.
 */
function describeContent({ text }: TextWithSource, [first]: readonly PemBlock[]): string {
  if (first?.label === 'PKCS7') return ': it is PKCS #7; convert it with openssl pkcs7 -print_certs';
  if (first?.label.endsWith('REQUEST') === true) return ': it is a signing request that a CA has yet to sign';
  if (first !== undefined) return `: it has -----BEGIN ${first.label}-----`;
  if (text.trim() === '') return ': it is empty';
  // "-----BEGIN" in base64.
  if (text.trimStart().startsWith('LS0tLS1CRUdJ')) return ': it is base64-encoded PEM; decode it with base64 -d';
  // DER begins with the tag of a sequence, which is the digit 0 in ASCII.
  if (!text.startsWith('0') || !text.includes('\u0002')) return '';
  return ': it is binary; convert DER with openssl x509 or openssl pkey, and PKCS #12 with openssl pkcs12';
}

function configError(message: string): KvorumError {
  return new KvorumError('CONFIG', message);
}
