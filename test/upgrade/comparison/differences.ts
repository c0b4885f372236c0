// Compares what a program has observed on two builds, and checks the differences against the intended ones.

/** Each value is a scalar, under a path such as `a duplicate: result.code`. */
export type Observations = Map<string, unknown>;

/** The values on the previous release and on this version. A value that is missing is `undefined`. */
export type Change = readonly [before: unknown, after: unknown];

type Difference = readonly [path: string, change: Change];

export interface IntendedDifference {
  readonly reason: string;
  /** By path, in which `*` stands for any text. */
  readonly changes: Readonly<Record<string, Change>>;
}

export function addObservation(observations: Observations, path: string, value: unknown): void {
  if (typeof value === 'object' && value !== null && Object.keys(value).length > 0) {
    for (const [name, field] of Object.entries(value)) addObservation(observations, `${path}.${name}`, field);
    return;
  }
  if (observations.has(path)) throw new Error(`two observations have the path ${path}; rename one of the steps`);
  if (value !== undefined) observations.set(path, typeof value === 'object' ? JSON.stringify(value) : value);
}

/** Describes each difference that is not listed with exactly its values, and each listed one that did not occur. */
export function findSurprises(
  before: Observations,
  after: Observations,
  intended: readonly IntendedDifference[],
): string[] {
  const listed = intended.flatMap(({ changes }) => Object.entries(changes));
  const found = [...new Set([...before.keys(), ...after.keys()])]
    .map((path): Difference => [path, [before.get(path), after.get(path)]])
    .filter(([, change]) => !Object.is(...change));
  return [
    ...found.filter((one) => !listed.some((entry) => matches(entry, one))).map(describe),
    ...listed
      .filter((entry) => !found.some((one) => matches(entry, one)))
      .map((entry) => `${describe(entry)} is listed, but did not occur`),
  ];
}

function matches([pattern, expected]: Difference, [path, change]: Difference): boolean {
  const source = pattern.replace(/[^\w *]/g, '\\$&').replaceAll('*', '.*');
  return new RegExp(`^${source}$`).test(path) && change.every((value, at) => Object.is(value, expected[at]));
}

function describe([path, change]: Difference): string {
  return `${path}: ${change.map((value) => (value === undefined ? 'undefined' : JSON.stringify(value))).join(' → ')}`;
}
