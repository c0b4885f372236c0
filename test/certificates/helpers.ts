// CAs and node and user certificates for tests, generated in each run.

import { createPublicKey, sign, X509Certificate } from 'node:crypto';
import type { Identity } from '../../src/base/env.js';
import {
  encodeBitString,
  encodeElement,
  parseElements,
  encodeObjectId,
  encodeSequence,
  derTags,
} from '../../src/certificates/der.js';
import {
  issueCertificate,
  createCa,
  generateKey,
  type SigningCa,
  type Validity,
} from '../../src/certificates/issue.js';
import { extensionOids, fieldTags, nameTags, rawSubject } from '../../src/certificates/x509.js';

const dayMs = 86_400_000;
const nowMs = Date.now();
/** The validity period of currently valid certificates. */
export const validity: Validity = { fromMs: nowMs - dayMs, toMs: nowMs + 30 * dayMs };
export const expired: Validity = { fromMs: nowMs - 3 * dayMs, toMs: nowMs - dayMs };
export const early: Validity = { fromMs: nowMs + dayMs, toMs: nowMs + 3 * dayMs };

export interface TestCa extends SigningCa {
  readonly pem: string;
}

export function caOf(cluster = 'shop'): TestCa {
  const key = generateKey();
  const pem = createCa(cluster, key, validity);
  return { key, pem, certificate: new X509Certificate(pem) };
}

/** All as PEM, under the names that node:tls and the client have for them. */
export interface TestLeaf {
  /** The certificate of the issuing CA. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** `path`: `node/n1`, `user/orders`. */
export function issued(
  by: TestCa,
  path: string,
  { cluster = 'shop', hosts = [] as string[], key = generateKey(), during = validity } = {},
): TestLeaf {
  const [kind, name] = path.split('/') as [Identity['kind'], string];
  const identity = { cluster, kind, name };
  const cert = issueCertificate(by, { identity, hosts, publicKey: createPublicKey(key), validity: during });
  return { ca: by.pem, cert, key: key.export({ type: 'pkcs8', format: 'pem' }).toString() };
}

/**
 * A certificate as other tools issue it, with any common name and no purpose restriction. `by` is the signer;
 * the default is self-signed. `uri` is the identity; without one it is a CA that may have intermediates.
 */
export function foreign(commonName: string, by?: TestCa, uri?: string): TestCa {
  const { key, certificate: model } = caOf();
  const inside = (bytes: Uint8Array | undefined): Uint8Array[] =>
    parseElements(bytes ?? new Uint8Array()).flatMap(({ content }) => parseElements(content).map((one) => one.bytes));
  const text = encodeElement(derTags.utf8String, Buffer.from(commonName));
  const subject = encodeSequence(encodeElement(derTags.set, encodeSequence(encodeObjectId('2.5.4.3'), text)));
  const [id, value] =
    uri === undefined
      ? [extensionOids.basicConstraints, encodeElement(derTags.boolean, Buffer.of(0xff))]
      : [extensionOids.subjectNames, encodeElement(nameTags.uri, Buffer.from(uri))];
  const extension = encodeSequence(encodeObjectId(id), encodeElement(derTags.octetString, encodeSequence(value)));
  // Version, serial number, algorithm, issuer, validity, subject, key, extensions.
  const fields = inside(inside(model.raw)[0]);
  fields[3] = by === undefined ? subject : rawSubject(by.certificate);
  fields[5] = subject;
  fields[7] = encodeElement(fieldTags.extensions, encodeSequence(extension));
  const content = encodeSequence(...fields);
  const signature = encodeBitString(sign('sha256', content, by?.key ?? key));
  const certificate = new X509Certificate(Buffer.from(encodeSequence(content, ...fields.slice(2, 3), signature)));
  return { key, certificate, pem: certificate.toString() };
}

/** One of `foreign` for `node/n1` or `user/orders` of the cluster shop, with the common name localhost. */
export function foreignLeaf(path: string, by?: TestCa): TestLeaf {
  const { key, pem } = foreign('localhost', by, `kvorum://shop/${path}`);
  return { ca: by?.pem ?? pem, cert: pem, key: key.export({ type: 'pkcs8', format: 'pem' }).toString() };
}
