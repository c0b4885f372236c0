// Checks this side's own certificate path against the restrictions in its extensions (RFC 5280 §4.2.1), as a
// peer's OpenSSL will. Without this check, an unusable renewed certificate would be loaded and then rejected
// in every handshake. The check is not used to authenticate peers: OpenSSL verifies them.

import type { X509Certificate } from 'node:crypto';
import { elementsOf, objectId, tags, type Element } from './der.js';
import { addressOf } from './hosts.js';
import { extensionIds, extensionOf, extensionsOf, nameTags, oneLine, purposes } from './x509.js';

/** The role of a certificate in a TLS connection: client or server. */
export type Purpose = keyof typeof purposes;

const nameConstraintsId = '2.5.29.30';
const netscapeTypeId = '2.16.840.1.113730.1.1';
const netscapeBits = { client: 0x80, server: 0x40 } as const satisfies Record<Purpose, number>;
const digitalSignatureBit = 0x80;
const subtreeTags = { permitted: 0xa0, excluded: 0xa1 } as const;

/** The extensions that may be critical: `X509_supported_extension` in OpenSSL. */
const supportedExtensions = [
  ...[15, 17, 19, 30, 31, 32, 33, 36, 37, 54].map((arc) => `2.5.29.${arc}`),
  ...['1.7', '1.8', '1.14', '48.1.5'].map((arcs) => `1.3.6.1.5.5.7.${arcs}`),
  netscapeTypeId,
].map((id) => Buffer.from(objectId(id)));

/**
 * Returns why a peer would reject `path`, or `undefined` if no reason is found. The path begins with the
 * leaf.
 */
export function findConstraintFault(
  path: readonly X509Certificate[],
  needed: readonly Purpose[],
): string | undefined {
  const [leaf, ...cas] = path;
  if (leaf === undefined) return undefined;
  const own = purposeFault(leaf, needed) ?? leafUsageFault(leaf, needed) ?? extensionFault(leaf);
  if (own !== undefined) return `the certificate ${own}`;
  for (const [index, ca] of cas.entries()) {
    const fault =
      purposeFault(ca, needed) ??
      extensionFault(ca) ??
      pathLengthFault(ca, cas.slice(0, index)) ??
      nameFault(ca, leaf);
    if (fault !== undefined) return `its CA (${oneLine(ca.subject)}) ${fault}`;
  }
  return undefined;
}

/** Node's `keyUsage` is the extended key usage. A certificate without that extension allows everything. */
export function allowsPurpose({ keyUsage }: X509Certificate, purpose: Purpose): boolean {
  return keyUsage === undefined || keyUsage.includes(purposes[purpose]);
}

function purposeFault(certificate: X509Certificate, needed: readonly Purpose[]): string | undefined {
  const missing = needed.filter((purpose) => !allowsPurpose(certificate, purpose));
  if (missing.length === 0) return undefined;
  const names = (list: readonly Purpose[]): string => list.map((one) => `${one}Auth`).join(' and ');
  return `lacks the extended key usage ${names(missing)}: reissue it with ${names(needed)}`;
}

function leafUsageFault(leaf: X509Certificate, needed: readonly Purpose[]): string | undefined {
  if (lacksBit(leaf, extensionIds.keyUsage, digitalSignatureBit)) {
    return 'lacks the key usage digitalSignature, which a TLS handshake needs';
  }
  const missing = needed.find((purpose) => lacksBit(leaf, netscapeTypeId, netscapeBits[purpose]));
  return missing && `has an nsCertType without "${missing}": reissue it without nsCertType`;
}

/**
 * Whether the bit string extension `id` is present and lacks `bit`. The first byte of a bit string only
 * counts its unused bits, so the flags are in the second.
 */
function lacksBit(certificate: X509Certificate, id: string, bit: number): boolean {
  const value = extensionOf(certificate, id);
  return value !== undefined && ((elementsOf(value)[0]?.content[1] ?? 0) & bit) === 0;
}

function extensionFault(certificate: X509Certificate): string | undefined {
  const hasUnsupported = extensionsOf(certificate).some(
    ({ id, isCritical }) => isCritical && !supportedExtensions.some((one) => one.equals(id)),
  );
  return hasUnsupported ? 'has a critical extension that OpenSSL does not support' : undefined;
}

function pathLengthFault(ca: X509Certificate, below: readonly X509Certificate[]): string | undefined {
  const limit = fieldsIn(ca, extensionIds.basicConstraints).find(({ tag }) => tag === tags.integer);
  if (limit === undefined) return undefined;
  const max = limit.content.reduce((sum, byte) => sum * 256 + byte, 0);
  const count = below.filter(({ subject, issuer }) => subject !== issuer).length;
  return count > max
    ? `allows ${max} intermediate CAs below it (pathlen), and the chain has ${count}`
    : undefined;
}

/** Checks the leaf's DNS names, URIs and IP addresses against the name constraints of `ca`. */
function nameFault(ca: X509Certificate, leaf: X509Certificate): string | undefined {
  const constraints = fieldsIn(ca, nameConstraintsId);
  const basesOf = (list: number, kind: number): Uint8Array[] =>
    constraints
      .filter(({ tag }) => tag === list)
      .flatMap(({ content }) => elementsOf(content))
      .flatMap(({ content }) => elementsOf(content).slice(0, 1))
      .flatMap(({ tag, content }) => (tag === kind ? [content] : []));
  for (const name of constrainedNamesOf(leaf)) {
    const matches = (base: Uint8Array): boolean => isWithin(name, base);
    const permitted = basesOf(subtreeTags.permitted, name.tag);
    const isPermitted = permitted.length === 0 || permitted.some(matches);
    if (isPermitted && !basesOf(subtreeTags.excluded, name.tag).some(matches)) continue;
    const text = name.tag === nameTags.address ? addressOf(name.content) : textOf(name.content);
    return `has name constraints that do not allow ${text}`;
  }
  return undefined;
}

type Name = Pick<Element, 'tag' | 'content'>;

/**
 * Returns the names to which name constraints apply. If the alternative names include no DNS name, OpenSSL
 * also checks a common name that looks like a DNS name.
 */
function constrainedNamesOf(leaf: X509Certificate): Name[] {
  const kinds: readonly number[] = Object.values(nameTags);
  const names = fieldsIn(leaf, extensionIds.subjectNames).filter(({ tag }) => kinds.includes(tag));
  const commonName = /^CN=([\w-]+(?:\.[\w-]+)+)$/m.exec(leaf.subject)?.[1];
  if (commonName === undefined || names.some(({ tag }) => tag === nameTags.dns)) return names;
  return [...names, { tag: nameTags.dns, content: Buffer.from(commonName) }];
}

function isWithin({ tag, content }: Name, base: Uint8Array): boolean {
  if (tag === nameTags.address) {
    // The base is an address followed by its mask.
    const differs = (byte: number, at: number): boolean =>
      ((byte ^ (base[at] ?? 0)) & (base[content.length + at] ?? 0)) !== 0;
    return base.length === 2 * content.length && !content.some(differs);
  }
  const [name, domain] = [textOf(content).toLowerCase(), textOf(base).toLowerCase()];
  const host = tag === nameTags.uri ? (/:\/\/([^:/]*)/.exec(name)?.[1] ?? '') : name;
  if (domain.startsWith('.')) return host.endsWith(domain);
  return host === domain || (tag === nameTags.dns && (domain === '' || host.endsWith(`.${domain}`)));
}

/** The fields of an extension whose value is a sequence; none if the extension is absent. */
function fieldsIn(certificate: X509Certificate, id: string): Element[] {
  const value = extensionOf(certificate, id);
  return value === undefined ? [] : elementsOf(elementsOf(value)[0]?.content ?? value);
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
