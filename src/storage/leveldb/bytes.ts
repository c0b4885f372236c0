// Decodes the varints and CRC32C checksums used in all LevelDB files. Lengths come from the disk, so reads
// never go beyond the given bytes. Source: LevelDB's util/coding.h and util/crc32c.h.

/** Reads varints and length-prefixed strings. */
export class FieldReader {
  /** Set if a field ran past the end of the record. */
  isPastEnd = false;
  offset = 0;
  private readonly bytes: Buffer;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.offset >= this.bytes.length;
  }

  readVarint(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.bytes[this.offset++];
      if (byte === undefined) this.isPastEnd = true;
      value += ((byte ?? 0) & 0x7f) * factor;
      if (byte === undefined || byte < 0x80) return value;
    }
  }

  readBytes(length = this.readVarint()): Buffer {
    const begin = this.offset;
    this.offset += length;
    if (this.offset > this.bytes.length) this.isPastEnd = true;
    return this.bytes.subarray(begin, this.offset);
  }
}

const crc32cPolynomial = 0x82f6_3b78;
/** Slicing-by-8 lookup tables: table k gives the contribution of a byte that is followed by k more. */
const crcTables = new Int32Array(8 * 256);
for (let index = 0; index < crcTables.length; index++) {
  let value = index < 256 ? index : (crcTables[index - 256] as number);
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ crc32cPolynomial : value >>> 1;
  crcTables[index] = value;
}

/** Processes eight bytes at a time, because every start checksums the keys of the whole store. */
export function crc32c(bytes: Buffer): number {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  let crc = -1;
  let at = 0;
  for (; at + 8 <= length; at += 8) {
    crc = crcWordLookup(crc ^ view.getInt32(at, true), 1_024) ^ crcWordLookup(view.getInt32(at + 4, true), 0);
  }
  for (; at < length; at++) crc = (crc >>> 8) ^ (crcTables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}

/** The contribution of four bytes, using the four tables from `first` on. */
function crcWordLookup(word: number, first: number): number {
  return (
    (crcTables[first + 768 + (word & 0xff)] as number) ^
    (crcTables[first + 512 + ((word >>> 8) & 0xff)] as number) ^
    (crcTables[first + 256 + ((word >>> 16) & 0xff)] as number) ^
    (crcTables[first + (word >>> 24)] as number)
  );
}

/** Reverses the masking that LevelDB applies to stored checksums (`doc/log_format.md`). */
export function unmaskCrc(masked: number): number {
  const rotated = (masked - 0xa282_ead8) >>> 0;
  return ((rotated >>> 17) | (rotated << 15)) >>> 0;
}
