// The identity in a certificate: one URI among its subject alternative names, either
// `kvorum://<cluster>/node/<id>` or `kvorum://<cluster>/user/<name>`.

import type { Identity } from '../base/env.js';

export const identityScheme = 'kvorum://';

/** Marks a key of `tls.names` as a common name. No DNS name begins with it. */
export const commonNamePrefix = 'CN=';

const nameLengthMax = 64;
const nameSyntax = `[A-Za-z0-9][A-Za-z0-9._-]{0,${nameLengthMax - 1}}`;
const namePattern = new RegExp(`^${nameSyntax}$`);
const pathPattern = new RegExp(`^(node|user)/(${nameSyntax})$`);

/** The rule for cluster and user names, worded to follow "must be". Node ids satisfy it too. */
export const nameRuleText = '1 to 64 letters, digits, ".", "_" or "-", the first one a letter or a digit';

export function isValidIdentityName(text: string): boolean {
  return namePattern.test(text);
}

export function identityUri({ cluster, kind, name: localName }: Identity): string {
  return `${identityScheme}${cluster}/${kind}/${localName}`;
}

/**
 * The principal of a user's token. With TLS, it is the URI of the user's certificate. Without TLS, `cluster` is
 * `undefined`, and the URI has a wildcard that no certificate can carry.
 */
export function tokenUri(cluster: string | undefined, user: string): string {
  return identityUri({ cluster: cluster ?? '*', kind: 'user', name: user });
}

/**
 * Whether a node certificate for `nodeName` is valid for the member `memberId`. A member that reuses an
 * earlier member's name has eight digits of its instance id as a suffix, with the name truncated if
 * necessary.
 */
export function matchesMemberId(nodeName: string, memberId: string): boolean {
  if (nodeName === memberId) return true;
  const [, kept] = /^(.+)\.[0-9a-f]{8}$/.exec(memberId) ?? [];
  if (kept === undefined) return false;
  return nodeName === kept || (memberId.length === nameLengthMax && nodeName.startsWith(kept));
}

/** Parses an identity URI without normalizing it; `undefined` if it is not one. */
export function parseIdentityUri(uri: string): Identity | undefined {
  const [cluster = '', ...path] = uri.slice(identityScheme.length).split('/');
  if (!uri.startsWith(identityScheme) || !isValidIdentityName(cluster)) return undefined;
  return parseIdentityPath(cluster, path.join('/'));
}

/** Parses `node/<id>` or `user/<name>`. */
export function parseIdentityPath(cluster: string, path: string): Identity | undefined {
  const [, kind, localName] = pathPattern.exec(path) ?? [];
  if (kind === undefined || localName === undefined) return undefined;
  return { cluster, kind: kind === 'node' ? 'node' : 'user', name: localName };
}
