// Keeps a bounded, weighted random sample of the trials that the search does not have to run.

import { Prng } from '../../../base/prng.js';
import type { Trial } from './trials.js';

const samplesMax = 2_000;

export class Samples {
  private trials: Trial[] = [];
  private readonly random: Prng;

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  get count(): number {
    return this.trials.length;
  }

  /** The lowest of these ranks are a weighted random sample (Efraimidis and Spirakis). */
  drawRank(weight: number): number {
    return 1 - this.random.fraction() ** (1 / weight);
  }

  pick<T>(candidates: readonly T[]): T {
    return this.random.pick(candidates);
  }

  add(trials: readonly Trial[]): void {
    this.trials.push(...trials);
    if (this.trials.length >= 2 * samplesMax) this.sort();
  }

  /** Removes and returns the best. */
  take(count: number): Trial[] {
    this.sort();
    return this.trials.splice(0, count);
  }

  private sort(): void {
    this.trials = this.trials.sort((a, b) => a.rank - b.rank).slice(0, samplesMax);
  }
}
