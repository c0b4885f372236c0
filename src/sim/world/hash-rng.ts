// Stateless randomness: each decision in the simulation is a hash of the seed, a stream id and a counter.
// Removing one fault from a run therefore does not change the random outcomes of the others, which keeps
// shrinking stable. This file must never hold global state.

/** 32 uniform bits determined by the three numbers (each taken modulo 2^32). */
export function hashUint32(seed: number, stream: number, counter: number): number {
  let h = Math.imul(seed ^ 0x9e3779b9, 0x85ebca6b);
  h = mixBits(h ^ Math.imul(stream + 0x7f4a7c15, 0xc2b2ae35));
  h = mixBits(h ^ Math.imul(counter + 0x165667b1, 0x27d4eb2f));
  return mixBits(h) >>> 0;
}

/** A uniform number in [0, 1) determined by the three numbers. */
export function hashFraction(seed: number, stream: number, counter: number): number {
  return hashUint32(seed, stream, counter) / 0x1_0000_0000;
}

/** Derives a stream id from a name, so that different components get independent streams. */
export function deriveStreamId(name: string): number {
  let h = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) h = Math.imul(h ^ name.charCodeAt(i), 0x01000193);
  return mixBits(h) >>> 0;
}

/** A random stream with its own counter, for one component's sequence of decisions. */
export class HashRng {
  private readonly seed: number;
  private readonly streamId: number;
  /** The number of values drawn so far. */
  private drawCount = 0;

  constructor(seed: number, name: string) {
    this.seed = seed;
    this.streamId = deriveStreamId(name);
  }

  /** A uniform number in [0, 1). */
  fraction(): number {
    return hashFraction(this.seed, this.streamId, this.drawCount++);
  }

  /** True with the given probability, 0 to 1. */
  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  /** A uniform integer in `min` .. `max`, both included. */
  integer(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }
}

function mixBits(word: number): number {
  let h = word;
  h = Math.imul(h ^ (h >>> 16), 0x7feb352d);
  h = Math.imul(h ^ (h >>> 15), 0x846ca68b);
  return h ^ (h >>> 16);
}
