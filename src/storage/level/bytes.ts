// The ways in which LevelDB writes numbers and checksums, in all kinds of its files. Must never read beyond
// the bytes it was given: lengths come from the disk. Source: LevelDB's util/coding.h and util/crc32c.h.

/** Numbers of seven bits per byte, the smallest first, and texts with their length before them. */
export class FieldReader {
  /** A field ended after the record did. */
  isOver = false;
  private readonly bytes: Buffer;
  private at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get atEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  number(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.bytes[this.at++];
      if (byte === undefined) this.isOver = true;
      value += ((byte ?? 0) & 0x7f) * factor;
      if (byte === undefined || byte < 0x80) return value;
    }
  }

  text(length = this.number()): Buffer {
    const begin = this.at;
    this.at += length;
    if (this.at > this.bytes.length) this.isOver = true;
    return this.bytes.subarray(begin, this.at);
  }
}

const castagnoli = 0x82f6_3b78;
/** Eight tables of 256: the k-th says what a byte adds that has k more behind it ("slicing by 8"). */
const tables = new Int32Array(8 * 256);
for (let index = 0; index < tables.length; index++) {
  let value = index < 256 ? index : (tables[index - 256] as number);
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ castagnoli : value >>> 1;
  tables[index] = value;
}

/** Eight bytes at a time: each start goes over the keys of the whole store. */
export function crc32c(bytes: Buffer): number {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  let crc = -1;
  let at = 0;
  for (; at + 8 <= length; at += 8) {
    crc = shareOf(crc ^ view.getInt32(at, true), 1_024) ^ shareOf(view.getInt32(at + 4, true), 0);
  }
  for (; at < length; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}

/** What four bytes add, by the four tables from `first` on. */
function shareOf(word: number, first: number): number {
  return (
    (tables[first + 768 + (word & 0xff)] as number) ^
    (tables[first + 512 + ((word >>> 8) & 0xff)] as number) ^
    (tables[first + 256 + ((word >>> 16) & 0xff)] as number) ^
    (tables[first + (word >>> 24)] as number)
  );
}

/** LevelDB does not store checksums as they are: `doc/log_format.md`. */
export function unmask(masked: number): number {
  const rotated = (masked - 0xa282_ead8) >>> 0;
  return ((rotated >>> 17) | (rotated << 15)) >>> 0;
}
