// Warns of a `--prefix` that runs into the keys of the file, as "app" and "port" give "appport".

import { escapeKey } from '../../base/escapes.js';
import { quote, type WarnFunction } from './entries.js';

/** Returns a function to call with each prefixed key. It warns once, of the first key that nothing separates. */
export function createSeparatorCheck(prefix: Uint8Array, warn: WarnFunction): (key: Uint8Array) => void {
  const decode = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
  let mayWarn = /[\p{L}\p{M}\p{N}]$/u.test(decode(prefix));
  return (key) => {
    if (!mayWarn || !/^[\p{L}\p{N}]/u.test(decode(key.subarray(prefix.length)))) return;
    mayWarn = false;
    const given = escapeKey(prefix);
    warn(
      `--prefix ${quote(given)} does not end with a separator, which gives keys such as ${quote(escapeKey(key))}; you may want ${quote(`${given}/`)}`,
    );
  };
}
