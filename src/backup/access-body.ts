// Encodes and splits the body of an access frame. The items are opaque here; a restore validates them. All
// numbers are big-endian.
//
//   access  u8 length of the name, name, u32 length of the item, item; repeated until the end of the frame

import { concatBytes } from '../base/bytes.js';
import type { SavedAccessItem } from '../kv/backup/types.js';

export function encodeAccessItems(items: readonly SavedAccessItem[]): Uint8Array {
  return concatBytes(
    items.flatMap(({ name, bytes }) => {
      const head = Buffer.allocUnsafe(1 + name.length + 4);
      head[0] = name.length;
      head.write(name, 1, 'latin1');
      head.writeUInt32BE(bytes.length, 1 + name.length);
      return [head, bytes];
    }),
  );
}

/** Returns the items, whose bytes are views into the body, or a description of the problem. */
export function decodeAccessItems(body: Buffer): SavedAccessItem[] | string {
  const items: SavedAccessItem[] = [];
  for (let at = 0; at < body.length;) {
    const lengthAt = at + 1 + (body[at] as number);
    const end = lengthAt + 4 > body.length ? Infinity : lengthAt + 4 + body.readUInt32BE(lengthAt);
    if (end > body.length) return 'the frame ends inside an access item';
    items.push({ name: body.toString('latin1', at + 1, lengthAt), bytes: body.subarray(lengthAt + 4, end) });
    at = end;
  }
  return items;
}
