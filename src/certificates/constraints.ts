// Checks this side's own certificate path against the restrictions in its extensions (RFC 5280 §4.2.1), as a
// peer's OpenSSL will. Without this check, an unusable renewed certificate would be loaded and then rejected
// in every handshake. The check is not used to authenticate peers: OpenSSL verifies them.

import type { X509Certificate } from 'node:crypto';
import { parseElements, encodeObjectId, derTags, type DerElement } from './der.js';
import { formatIpAddress } from './hosts.js';
import {
  extensionOids,
  findExtension,
  parseExtensions,
  nameTags,
  formatDistinguishedName,
  purposeOids,
} from './x509.js';

/** The role of a certificate in a TLS connection: client or server. */
export type KeyPurpose = keyof typeof purposeOids;

const nameConstraintsOid = '2.5.29.30';
const netscapeTypeOid = '2.16.840.1.113730.1.1';
const netscapeBits = { client: 0x80, server: 0x40 } as const satisfies Record<KeyPurpose, number>;
const digitalSignatureBit = 0x80;
const subtreeTags = { permitted: 0xa0, excluded: 0xa1 } as const;

/** The extensions that may be critical: `X509_supported_extension` in OpenSSL. */
const supportedExtensions = [
  ...[15, 17, 19, 30, 31, 32, 33, 36, 37, 54].map((arc) => `2.5.29.${arc}`),
  ...['1.7', '1.8', '1.14', '48.1.5'].map((arcs) => `1.3.6.1.5.5.7.${arcs}`),
  netscapeTypeOid,
].map((id) => Buffer.from(encodeObjectId(id)));

/**
 * Returns why a peer would reject `path`, or `undefined` if no reason is found. The path begins with the
 * leaf.
 */
export function findConstraintProblem(
  path: readonly X509Certificate[],
  needed: readonly KeyPurpose[],
): string | undefined {
  const [leaf, ...cas] = path;
  if (leaf === undefined) return undefined;
  const own = findPurposeProblem(leaf, needed) ?? findKeyUsageProblem(leaf, needed) ?? findExtensionProblem(leaf);
  if (own !== undefined) return `the certificate ${own}`;
  for (const [index, ca] of cas.entries()) {
    const fault =
      findPurposeProblem(ca, needed) ??
      findExtensionProblem(ca) ??
      findPathLengthProblem(ca, cas.slice(0, index)) ??
      findNameProblem(ca, leaf);
    if (fault !== undefined) return `its CA (${formatDistinguishedName(ca.subject)}) ${fault}`;
  }
  return undefined;
}

/**
 * A certificate without the extended key usage allows everything. The extension is read from the DER bytes, because
 * `keyUsage` holds it on Node, but holds the plain key usage on Deno.
 */
export function allowsPurpose(certificate: X509Certificate, purpose: KeyPurpose): boolean {
  const usages = findExtension(certificate, extensionOids.extendedKeyUsage);
  if (usages === undefined) return true;
  const wanted = Buffer.from(encodeObjectId(purposeOids[purpose]));
  return parseElements(parseElements(usages)[0]?.content ?? usages).some(({ bytes }) => wanted.equals(bytes));
}

function findPurposeProblem(certificate: X509Certificate, needed: readonly KeyPurpose[]): string | undefined {
  const missing = needed.filter((purpose) => !allowsPurpose(certificate, purpose));
  if (missing.length === 0) return undefined;
  const names = (list: readonly KeyPurpose[]): string => list.map((one) => `${one}Auth`).join(' and ');
  return `lacks the extended key usage ${names(missing)}: reissue it with ${names(needed)}`;
}

function findKeyUsageProblem(leaf: X509Certificate, needed: readonly KeyPurpose[]): string | undefined {
  if (lacksUsageBit(leaf, extensionOids.keyUsage, digitalSignatureBit)) {
    return 'lacks the key usage digitalSignature, which a TLS handshake needs';
  }
  const missing = needed.find((purpose) => lacksUsageBit(leaf, netscapeTypeOid, netscapeBits[purpose]));
  return missing && `has an nsCertType without "${missing}": reissue it without nsCertType`;
}

/**
 * Whether the bit string extension `id` is present and lacks `bit`. The first byte of a bit string only
 * counts its unused bits, so the flags are in the second.
 */
function lacksUsageBit(certificate: X509Certificate, id: string, bit: number): boolean {
  const value = findExtension(certificate, id);
  return value !== undefined && ((parseElements(value)[0]?.content[1] ?? 0) & bit) === 0;
}

function findExtensionProblem(certificate: X509Certificate): string | undefined {
  const hasUnsupported = parseExtensions(certificate).some(
    ({ id, isCritical }) => isCritical && !supportedExtensions.some((one) => one.equals(id)),
  );
  return hasUnsupported ? 'has a critical extension that OpenSSL does not support' : undefined;
}

function findPathLengthProblem(ca: X509Certificate, below: readonly X509Certificate[]): string | undefined {
  const limit = parseExtensionFields(ca, extensionOids.basicConstraints).find(({ tag }) => tag === derTags.integer);
  if (limit === undefined) return undefined;
  const max = limit.content.reduce((sum, byte) => sum * 256 + byte, 0);
  const count = below.filter(({ subject, issuer }) => subject !== issuer).length;
  return count > max ? `allows ${max} intermediate CAs below it (pathlen), and the chain has ${count}` : undefined;
}

/** Checks the leaf's DNS names, URIs and IP addresses against the name constraints of `ca`. */
function findNameProblem(ca: X509Certificate, leaf: X509Certificate): string | undefined {
  const constraints = parseExtensionFields(ca, nameConstraintsOid);
  const basesOf = (list: number, kind: number): Uint8Array[] =>
    constraints
      .filter(({ tag }) => tag === list)
      .flatMap(({ content }) => parseElements(content))
      .flatMap(({ content }) => parseElements(content).slice(0, 1))
      .flatMap(({ tag, content }) => (tag === kind ? [content] : []));
  for (const name of constrainedNames(leaf)) {
    const matches = (base: Uint8Array): boolean => isInSubtree(name, base);
    const permitted = basesOf(subtreeTags.permitted, name.tag);
    const isPermitted = permitted.length === 0 || permitted.some(matches);
    if (isPermitted && !basesOf(subtreeTags.excluded, name.tag).some(matches)) continue;
    const text = name.tag === nameTags.address ? formatIpAddress(name.content) : decodeAscii(name.content);
    return `has name constraints that do not allow ${text}`;
  }
  return undefined;
}

type GeneralName = Pick<DerElement, 'tag' | 'content'>;

/**
 * Returns the names to which name constraints apply. If the alternative names include no DNS name, OpenSSL
 * also checks a common name that looks like a DNS name.
 */
function constrainedNames(leaf: X509Certificate): GeneralName[] {
  const kinds: readonly number[] = Object.values(nameTags);
  const names = parseExtensionFields(leaf, extensionOids.subjectNames).filter(({ tag }) => kinds.includes(tag));
  const commonName = /^CN=([\w-]+(?:\.[\w-]+)+)$/m.exec(leaf.subject)?.[1];
  if (commonName === undefined || names.some(({ tag }) => tag === nameTags.dns)) return names;
  return [...names, { tag: nameTags.dns, content: Buffer.from(commonName) }];
}

function isInSubtree({ tag, content }: GeneralName, base: Uint8Array): boolean {
  if (tag === nameTags.address) {
    // The base is an address followed by its mask.
    const differs = (byte: number, at: number): boolean =>
      ((byte ^ (base[at] ?? 0)) & (base[content.length + at] ?? 0)) !== 0;
    return base.length === 2 * content.length && !content.some(differs);
  }
  const [name, domain] = [decodeAscii(content).toLowerCase(), decodeAscii(base).toLowerCase()];
  const host = tag === nameTags.uri ? (/:\/\/([^:/]*)/.exec(name)?.[1] ?? '') : name;
  if (domain.startsWith('.')) return host.endsWith(domain);
  return host === domain || (tag === nameTags.dns && (domain === '' || host.endsWith(`.${domain}`)));
}

/** The fields of an extension whose value is a sequence; none if the extension is absent. */
function parseExtensionFields(certificate: X509Certificate, id: string): DerElement[] {
  const value = findExtension(certificate, id);
  return value === undefined ? [] : parseElements(parseElements(value)[0]?.content ?? value);
}

function decodeAscii(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
