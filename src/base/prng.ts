// A seeded PRNG (xoshiro128**), the only source of randomness in the pure modules and the simulator, so a
// seed determines a whole run. Not for secrets: a real node takes session ids and nonces from `Entropy`.

import type { Entropy } from './env.js';

export class Prng {
  private stateWord0: number;
  private stateWord1: number;
  private stateWord2: number;
  private stateWord3: number;

  /** Any 32-bit seed is fine; equal seeds give equal sequences. */
  constructor(seed: number) {
    // SplitMix32 spreads close seeds over the state, and never yields the all-zero state in four steps.
    let state = seed | 0;
    const next = (): number => {
      state = (state + 0x9e3779b9) | 0;
      let z = state;
      z = Math.imul(z ^ (z >>> 16), 0x21f0aaad);
      z = Math.imul(z ^ (z >>> 15), 0x735a2d97);
      return (z ^ (z >>> 15)) | 0;
    };
    this.stateWord0 = next();
    this.stateWord1 = next();
    this.stateWord2 = next();
    this.stateWord3 = next();
  }

  /** A uniform integer in 0 .. 2^32-1. */
  uint32(): number {
    const scaled = Math.imul(this.stateWord1, 5);
    const result = Math.imul((scaled << 7) | (scaled >>> 25), 9) >>> 0;
    const t = this.stateWord1 << 9;
    this.stateWord2 ^= this.stateWord0;
    this.stateWord3 ^= this.stateWord1;
    this.stateWord1 ^= this.stateWord2;
    this.stateWord0 ^= this.stateWord3;
    this.stateWord2 ^= t;
    this.stateWord3 = (this.stateWord3 << 11) | (this.stateWord3 >>> 21);
    return result;
  }

  /** A uniform number in [0, 1). */
  fraction(): number {
    return this.uint32() / 0x1_0000_0000;
  }

  /** A uniform integer in `min` .. `max`, both included. */
  integer(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }

  /** True with the given probability, 0 to 1. */
  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  /** One element of a list that is not empty. */
  pick<T>(list: readonly T[]): T {
    return list[this.integer(0, list.length - 1)] as T;
  }

  /** A copy of the list in random order. */
  shuffle<T>(list: readonly T[]): T[] {
    const rest = [...list];
    const order: T[] = [];
    while (rest.length > 0) order.push(...rest.splice(this.integer(0, rest.length - 1), 1));
    return order;
  }

  /** `length` pseudo-random bytes. */
  bytes(length: number): Uint8Array {
    const result = new Uint8Array(length);
    for (let i = 0; i < length; i++) result[i] = this.uint32() & 0xff;
    return result;
  }
}

export function randomUint32(entropy: Entropy): number {
  const bytes = entropy.bytes(4);
  return new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0);
}
