// Certificates (RFC 5280) as bytes: the fields that node:crypto does not tell, or tells as text in which a
// name could pass for another one.

import type { X509Certificate } from 'node:crypto';
import { elementsOf, objectId, tags, type Element } from './der.js';
import { addressOf } from './hosts.js';

export const extensionIds = {
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectNames: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
} as const;

/** For what a certificate may be used, beside the bits of its key usage. */
export const purposes = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const;

/** Kinds of names, by their tags (GeneralName). */
export const nameTags = { dns: 0x82, uri: 0x86, address: 0x87 } as const;

/** Of the two fields that are told from others by their place in RFC 5280 (TBSCertificate). */
export const fieldTags = { version: 0xa0, extensions: 0xa3 } as const;

export interface SubjectNames {
  readonly uris: readonly string[];
  /** Names of DNS, in lower case. */
  readonly hosts: readonly string[];
  /** IP addresses. */
  readonly addresses: readonly string[];
}

/** The names under which the certificate may be used, from its bytes. Throws `IDENTITY` for broken ones. */
export function subjectNamesOf(certificate: X509Certificate): SubjectNames {
  const names = extensionOf(certificate, extensionIds.subjectNames);
  const all = names === undefined ? [] : elementsOf(elementsOf(names)[0]?.content ?? names);
  const textsOf = (tag: number): string[] =>
    all.filter((one) => one.tag === tag).map(({ content }) => Buffer.from(content).toString('latin1'));
  return {
    uris: textsOf(nameTags.uri),
    hosts: textsOf(nameTags.dns).map((host) => host.toLowerCase()),
    addresses: all.flatMap(({ tag, content }) =>
      tag === nameTags.address ? (addressOf(content) ?? []) : [],
    ),
  };
}

/** The subject as its issuer has written it: what is issued by it must name it byte by byte. */
export function subjectBytesOf(certificate: X509Certificate): Uint8Array {
  const fields = fieldsOf(certificate);
  // After version, serial number, algorithm, issuer and validity; version 1 says no version.
  const at = fields[0]?.tag === fieldTags.version ? 5 : 4;
  return fields[at]?.bytes ?? new Uint8Array();
}

export interface Extension {
  /** Its object identifier in DER. */
  readonly id: Uint8Array;
  readonly isCritical: boolean;
  readonly value: Uint8Array | undefined;
}

export function extensionsOf(certificate: X509Certificate): Extension[] {
  const list = fieldsOf(certificate).find(({ tag }) => tag === fieldTags.extensions);
  const extensions =
    list === undefined ? [] : elementsOf(elementsOf(list.content)[0]?.content ?? list.content);
  return extensions.map(({ content }) => {
    const [name, ...rest] = elementsOf(content);
    const isCritical = rest.some((one) => one.tag === tags.boolean && one.content[0] !== 0);
    return { id: name?.bytes ?? new Uint8Array(), isCritical, value: rest.at(-1)?.content };
  });
}

/** The content of an extension. */
export function extensionOf(certificate: X509Certificate, id: string): Uint8Array | undefined {
  const wanted = Buffer.from(objectId(id));
  return extensionsOf(certificate).find((one) => wanted.equals(one.id))?.value;
}

function fieldsOf({ raw }: X509Certificate): Element[] {
  const whole = elementsOf(raw)[0]?.content ?? raw;
  return elementsOf(elementsOf(whole)[0]?.content ?? whole);
}

/** Whether that authority has signed it, as the signature says and not only the names. */
export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

/** Whether the certificate names itself as its issuer, as a root does. */
export function isSelfIssued(certificate: X509Certificate): boolean {
  // `checkIssued` also demands the right to sign, which a self-signed leaf may not have.
  return certificate.ca ? certificate.checkIssued(certificate) : certificate.subject === certificate.issuer;
}

/** Whether it may sign certificates. OpenSSL also accepts a version 1 root, which has no extensions. */
export function isAuthority(certificate: X509Certificate): boolean {
  return certificate.ca || (isSelfIssued(certificate) && fieldsOf(certificate)[0]?.tag !== fieldTags.version);
}

/** Milliseconds since 1970. */
export function expiryMsOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/**
 * A subject or an issuer, for people. Many certificates have alternative names alone: for an empty subject
 * Node gives `undefined`, which its types do not say.
 */
export function oneLine(name: string | undefined): string {
  return name === undefined ? 'nobody' : name.replaceAll('\n', ', ');
}
