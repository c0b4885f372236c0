// Normalizes the DNS names and IP addresses in a certificate, and converts them to and from bytes. Each host
// has one canonical spelling.

import { isIP } from 'node:net';

/** The maximum number of hosts in one certificate. */
export const hostsMax = 100;

export const hostRuleText = 'a host name (letters, digits, "-", "_" and dots) or an IP address, without a port';

const labelPattern = '(?!-)[a-z0-9_-]{1,63}(?<!-)';
/** An all-digit last label indicates a malformed IP address, not a name. */
const namePattern = new RegExp(`^(?=.{1,253}$)(?:${labelPattern}\\.)*(?!\\d+$)${labelPattern}$`);

/**
 * The canonical form of a host: lower case, no trailing dot, IPv6 compressed. `undefined` if the text is not
 * a host.
 */
export function normalizeHost(text: string): string | undefined {
  const kind = isIP(text);
  if (kind === 4) return text;
  // Certificates cannot hold an IPv6 zone id.
  if (kind === 6) return compressIpv6(text.replace(/%.*$/, ''));
  const name = text.toLowerCase().replace(/\.$/, '');
  return namePattern.test(name) ? name : undefined;
}

/** The 4 or 16 bytes of an IP address. */
export function parseIpAddress(address: string): Uint8Array {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number));
  const [before = [], after = []] = compressIpv6(address)
    .split('::')
    .map((part) => (part === '' ? [] : part.split(':')));
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => '0');
  const groups = [...before, ...zeros, ...after].map((group) => Number.parseInt(group, 16));
  return Buffer.from(groups.flatMap((group) => [group >>> 8, group & 0xff]));
}

/** Formats an IP address; `undefined` unless there are 4 or 16 bytes. */
export function formatIpAddress(bytes: Uint8Array): string | undefined {
  if (bytes.length === 4) return bytes.join('.');
  return bytes.length === 16
    ? compressIpv6(
        Buffer.from(bytes)
          .toString('hex')
          .replace(/.{4}(?!$)/g, '$&:'),
      )
    : undefined;
}

/** The form used in URLs: no dotted IPv4 part, and the longest run of zeros compressed. */
function compressIpv6(address: string): string {
  return new URL(`http://[${address}]`).hostname.slice(1, -1);
}
