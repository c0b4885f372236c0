// Reads X.509 (RFC 5280) fields from the DER bytes. node:crypto either does not expose these fields, or
// exposes them as text in which one name could spoof another.

import type { X509Certificate } from 'node:crypto';
import { parseElements, encodeObjectId, derTags, type DerElement } from './der.js';
import { formatIpAddress } from './hosts.js';

export const extensionOids = {
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectNames: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
} as const;

/** The OIDs of the extended key usages. */
export const purposeOids = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const;

/** The tags of the GeneralName choices. */
export const nameTags = { dns: 0x82, uri: 0x86, address: 0x87 } as const;

/** The tags of the two context-tagged TBSCertificate fields used here (RFC 5280). */
export const fieldTags = { version: 0xa0, extensions: 0xa3 } as const;

export interface SubjectNames {
  readonly uris: readonly string[];
  /** DNS names in lower case. */
  readonly hosts: readonly string[];
  /** IP addresses. */
  readonly addresses: readonly string[];
}

/** The subject alternative names, read from the DER bytes. Throws `IDENTITY` if they are malformed. */
export function parseSubjectNames(certificate: X509Certificate): SubjectNames {
  const names = findExtension(certificate, extensionOids.subjectNames);
  const all = names === undefined ? [] : parseElements(parseElements(names)[0]?.content ?? names);
  const textsOf = (tag: number): string[] =>
    all.filter((one) => one.tag === tag).map(({ content }) => Buffer.from(content).toString('latin1'));
  return {
    uris: textsOf(nameTags.uri),
    hosts: textsOf(nameTags.dns).map((host) => host.toLowerCase()),
    addresses: all.flatMap(({ tag, content }) => (tag === nameTags.address ? (formatIpAddress(content) ?? []) : [])),
  };
}

/**
 * The subject's exact encoding. Certificates issued by this CA must repeat it byte for byte as their issuer.
 */
export function rawSubject(certificate: X509Certificate): Uint8Array {
  const fields = parseTbsFields(certificate);
  // The subject follows version, serial number, algorithm, issuer and validity. Version 1 omits the version
  // field.
  const at = fields[0]?.tag === fieldTags.version ? 5 : 4;
  return fields[at]?.bytes ?? new Uint8Array();
}

const commonNameOid = encodeObjectId('2.5.4.3');
/** UTF8String, PrintableString and IA5String. */
const stringTags: ReadonlySet<number> = new Set([derTags.utf8String, 0x13, 0x16]);

/** The subject's common name; `undefined` unless it has exactly one. Throws `IDENTITY` if the subject is malformed. */
export function parseCommonName(certificate: X509Certificate): string | undefined {
  const children = ({ content }: DerElement): DerElement[] => parseElements(content);
  const attributes = parseElements(rawSubject(certificate)).flatMap(children).flatMap(children).map(children);
  const found = attributes.filter(([id]) => id !== undefined && Buffer.compare(id.bytes, commonNameOid) === 0);
  const value = found.length === 1 ? found[0]?.[1] : undefined;
  return value !== undefined && stringTags.has(value.tag) ? Buffer.from(value.content).toString() : undefined;
}

export interface Extension {
  /** Its object identifier in DER. */
  readonly id: Uint8Array;
  readonly isCritical: boolean;
  readonly value: Uint8Array | undefined;
}

export function parseExtensions(certificate: X509Certificate): Extension[] {
  const list = parseTbsFields(certificate).find(({ tag }) => tag === fieldTags.extensions);
  const extensions = list === undefined ? [] : parseElements(parseElements(list.content)[0]?.content ?? list.content);
  return extensions.map(({ content }) => {
    const [name, ...rest] = parseElements(content);
    const isCritical = rest.some((one) => one.tag === derTags.boolean && one.content[0] !== 0);
    return { id: name?.bytes ?? new Uint8Array(), isCritical, value: rest.at(-1)?.content };
  });
}

/** The content of an extension. */
export function findExtension(certificate: X509Certificate, id: string): Uint8Array | undefined {
  const wanted = Buffer.from(encodeObjectId(id));
  return parseExtensions(certificate).find((one) => wanted.equals(one.id))?.value;
}

function parseTbsFields({ raw }: X509Certificate): DerElement[] {
  const whole = parseElements(raw)[0]?.content ?? raw;
  return parseElements(parseElements(whole)[0]?.content ?? whole);
}

/** Whether `ca` issued the certificate, by both name and signature. */
export function isSignedBy(certificate: X509Certificate, ca: X509Certificate): boolean {
  return certificate.checkIssued(ca) && certificate.verify(ca.publicKey);
}

/** Whether the certificate names itself as its issuer, as a root does. */
export function isSelfIssued(certificate: X509Certificate): boolean {
  // `checkIssued` also requires the issuer to be allowed to sign certificates, which a self-signed leaf may
  // not be.
  return certificate.ca ? certificate.checkIssued(certificate) : certificate.subject === certificate.issuer;
}

/**
 * Whether the certificate may sign other certificates. Like OpenSSL, this accepts a version 1 root, which has
 * no extensions.
 */
export function isCaCertificate(certificate: X509Certificate): boolean {
  return certificate.ca || (isSelfIssued(certificate) && parseTbsFields(certificate)[0]?.tag !== fieldTags.version);
}

/** The expiry in Unix milliseconds. */
export function parseExpiryMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/**
 * Formats a subject or issuer for display. Many certificates have only alternative names, and Node returns
 * `undefined` for their empty subject despite its type declarations.
 */
export function formatDistinguishedName(name: string | undefined): string {
  return name === undefined ? '(no name)' : name.replaceAll('\n', ', ');
}
