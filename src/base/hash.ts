// A 64-bit non-cryptographic hash in pure JavaScript (two 32-bit lanes of MurmurHash3's mixing), used to
// compare replica states and simulator traces. It detects accidental divergence, not tampering.

/**
 * On little-endian CPUs the input is copied here and read as 32-bit words, which is twice as fast as
 * assembling them from bytes.
 */
const scratchWords = new Int32Array(1_024);
const scratchBytes = new Uint8Array(scratchWords.buffer);
const isLittleEndian = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1;

export class Hash64 {
  private high: number;
  private low: number;
  private length = 0;

  constructor(seedHigh = 0x9747b28c, seedLow = 0x1b873593) {
    this.high = seedHigh | 0;
    this.low = seedLow | 0;
  }

  /** Adds one integer of up to 53 bits. */
  addNumber(value: number): this {
    this.addWord(value | 0);
    this.addWord(value >>> 0 === value ? 0 : Math.floor(value / 0x1_0000_0000) | 0);
    return this;
  }

  /**
   * Adds the bytes from `start` to `end`, and their count so that the boundaries between fields affect the
   * hash.
   */
  addBytes(bytes: Uint8Array, start = 0, end: number = bytes.length): this {
    const length = end - start;
    const whole = length & ~3;
    if (isLittleEndian && length > scratchBytes.length) this.addWordsInPieces(bytes, start, start + whole);
    else if (isLittleEndian && length === bytes.length) this.addWordsViaScratchBuffer(bytes, whole >> 2);
    else this.addWordsByByte(bytes, start, start + whole);
    this.length += whole >> 2;
    let rest = 0;
    for (let i = start + whole; i < end; i++) rest = (rest << 8) | (bytes[i] as number);
    this.addWord(rest);
    this.addWord(length);
    return this;
  }

  /** Adds the text's code units and their count. */
  addText(text: string): this {
    let { high, low } = this;
    for (let i = 0; i < text.length; i++) {
      const unit = text.charCodeAt(i);
      high = mixHigh(high, unit);
      low = mixLow(low, unit ^ high);
    }
    this.high = high;
    this.low = low;
    this.length += text.length;
    this.addWord(text.length);
    return this;
  }

  /** The hash of all that was added, as 16 hexadecimal digits. */
  toHex(): string {
    const [high, low] = this.toWords();
    return high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0');
  }

  /** The hash of all that was added, as two unsigned 32-bit words, high first. */
  toWords(): [high: number, low: number] {
    const [high, low] = this.toSignedWords();
    return [high >>> 0, low >>> 0];
  }

  /**
   * The hash as two signed words. V8 stores these unboxed, whereas half of all unsigned words need a heap
   * number.
   */
  toSignedWords(): [high: number, low: number] {
    const high = finalMix(this.high ^ this.length);
    const low = finalMix(this.low ^ high);
    return [finalMix(high ^ low), low];
  }

  /** Only the low word of `toSignedWords`. */
  lowWord(): number {
    return finalMix(this.low ^ finalMix(this.high ^ this.length));
  }

  private addWordsByByte(bytes: Uint8Array, start: number, end: number): void {
    // The two halves of the hash state stay in local variables because this loop is hot: every value read
    // passes through this loop or the one in `addWordsViaScratchBuffer`.
    let { high, low } = this;
    for (let i = start; i < end; i += 4) {
      const word =
        (bytes[i] as number) |
        ((bytes[i + 1] as number) << 8) |
        ((bytes[i + 2] as number) << 16) |
        ((bytes[i + 3] as number) << 24);
      high = mixHigh(high, word);
      low = mixLow(low, word ^ high);
    }
    this.high = high;
    this.low = low;
  }

  private addWordsInPieces(bytes: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end; at += scratchBytes.length) {
      const piece = bytes.subarray(at, Math.min(at + scratchBytes.length, end));
      this.addWordsViaScratchBuffer(piece, piece.length >> 2);
    }
  }

  private addWordsViaScratchBuffer(bytes: Uint8Array, count: number): void {
    scratchBytes.set(bytes);
    let { high, low } = this;
    for (let i = 0; i < count; i++) {
      const word = scratchWords[i] as number;
      high = mixHigh(high, word);
      low = mixLow(low, word ^ high);
    }
    this.high = high;
    this.low = low;
  }

  private addWord(value: number): void {
    this.high = mixHigh(this.high, value);
    this.low = mixLow(this.low, value ^ this.high);
    this.length++;
  }
}

function mixHigh(high: number, word: number): number {
  let k = Math.imul(word, 0xcc9e2d51);
  k = Math.imul((k << 15) | (k >>> 17), 0x1b873593);
  const mixed = high ^ k;
  return (multiplyBy5((mixed << 13) | (mixed >>> 19)) + (0xe6546b64 | 0)) | 0;
}

function mixLow(low: number, word: number): number {
  let m = Math.imul(word, 0x85ebca6b);
  m = Math.imul((m << 16) | (m >>> 16), 0xc2b2ae35);
  const mixed = low ^ m;
  return (multiplyBy5((mixed << 11) | (mixed >>> 21)) + 0x38495ab5) | 0;
}

/** A shift and an add have lower latency than a multiplication, and the next word depends on the result. */
function multiplyBy5(word: number): number {
  return ((word << 2) + word) | 0;
}

function finalMix(word: number): number {
  let h = word;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
