// Validates and parses host:port addresses. The host is a name, an IPv4 address, or an IPv6 address in
// brackets.

export interface HostAndPort {
  /** Without the brackets of an IPv6 address. */
  readonly host: string;
  readonly port: number;
}

const addressPattern = /^([^\s:/[\]]+|\[[0-9a-fA-F:]+\]):(\d{1,5})$/;

/** Describes the problem as a phrase to follow the field name; `undefined` if the address is valid. */
export function findAddressProblem(text: string): string | undefined {
  const port = addressPattern.exec(text)?.[2];
  if (port === undefined) return 'must be host:port';
  return Number(port) >= 1 && Number(port) <= 65_535 ? undefined : `must have a port of 1 to 65535, not ${port}`;
}

/** The address must be valid. */
export function splitAddress(address: string): HostAndPort {
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '');
  return { host, port: Number(address.slice(colon + 1)) };
}
