// Parses node addresses on the command line.

import { InvalidArgumentError } from 'commander';
import { maskCredentials } from '../../base/credentials.js';

export const defaultDevPort = 7401;

const addressSyntax = String.raw`(?:\[[0-9a-fA-F:.]+\]|[^\s:/[\]]+):(\d{1,5})`;
const addressPattern = new RegExp(`^${addressSyntax}$`);
const endpointPattern = new RegExp(`^(?:wss?://)?${addressSyntax}$`);

/** Parses a list such as `a:1,b:2`. Ports are 1 to 65535, and IPv6 addresses are in brackets. */
export function parseAddresses(text: string): string[] {
  return parseList(text, addressPattern);
}

/** Like `parseAddresses`, but also allows a `wss://` (TLS) or `ws://` prefix. */
export function parseEndpoints(text: string): string[] {
  return parseList(text, endpointPattern);
}

function parseList(text: string, pattern: RegExp): string[] {
  // Checked before the split, because a password may contain a comma.
  if (text.includes('@'))
    throw new InvalidArgumentError(
      'It must not contain a user or password: give host:port, and put a token in KVORUM_TOKEN.',
    );
  const parts = text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
  if (parts.length === 0) throw new InvalidArgumentError('It must name at least one host:port.');
  for (const part of parts) {
    const match = pattern.exec(part);
    const port = Number(match?.[1]);
    if (match === null || port < 1 || port > 65_535) {
      throw new InvalidArgumentError(
        `"${maskCredentials(part)}" is not host:port with a port from 1 to 65535, for example 127.0.0.1:${defaultDevPort}.`,
      );
    }
  }
  return parts;
}
