// Counts things by name, and keeps no name whose count is 0.

export class Tally {
  total = 0;
  readonly #countsByName = new Map<string, number>();

  get(name: string): number {
    return this.#countsByName.get(name) ?? 0;
  }

  add(name: string, change: number): void {
    const count = this.get(name) + change;
    this.total += change;
    if (count === 0) this.#countsByName.delete(name);
    else this.#countsByName.set(name, count);
  }
}
