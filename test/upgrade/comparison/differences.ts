// Compares what a program has observed on two builds.

/** Each value is a scalar, under a path such as `a duplicate: result.code`. */
export type Observations = Map<string, unknown>;

export function addObservation(observations: Observations, path: string, value: unknown): void {
  if (typeof value === 'object' && value !== null && Object.keys(value).length > 0) {
    for (const [name, field] of Object.entries(value)) addObservation(observations, `${path}.${name}`, field);
    return;
  }
  if (observations.has(path)) throw new Error(`two observations have the path ${path}; rename one of the steps`);
  if (value !== undefined) observations.set(path, typeof value === 'object' ? JSON.stringify(value) : value);
}

/** One line for each path whose value differs, with the value on the previous release and that on this version. */
export function listDifferences(before: Observations, after: Observations): string[] {
  const show = (value: unknown): string => JSON.stringify(value) ?? 'undefined';
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((path) => !Object.is(before.get(path), after.get(path)))
    .map((path) => `${path}: ${show(before.get(path))} → ${show(after.get(path))}`);
}
