// Runs the tests of plain collections on indexed ones.

import { inspect } from 'node:util';
import type { Kvorum } from '../../../src/client/index.js';

/** Gives every collection of the client two indexes. Their keys sort last, and `count` leaves them out. */
export function withIndexedCollections<Client extends Kvorum>(kv: Client): Client {
  const [collection, count] = [kv.collection.bind(kv), kv.count.bind(kv)];
  kv.collection = (prefix, ...rest) => {
    const plain = collection(prefix, ...rest);
    const indexes = {
      all: { key: () => ['all'] as const },
      size: { key: (value) => [inspect(value).length] as const },
    };
    return plain.indexed(`~by/${prefix}`, indexes) as never;
  };
  kv.count = (options) => count(options ?? { end: '~' });
  return kv;
}
