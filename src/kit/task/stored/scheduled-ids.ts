// The id of a scheduled run, which is also where its time is kept. This file has no imports.

export function buildScheduledId(name: string, timeMs: number): string {
  return `${name}@${new Date(timeMs).toISOString()}`;
}

/** Returns `undefined` for an id of any other form. */
export function parseScheduledMs(id: string): number | undefined {
  const timeMs = id.endsWith('Z') ? Date.parse(/@([\d+-]+T[\d:]{8}\.\d{3}Z)$/.exec(id)?.[1] ?? '') : NaN;
  return Number.isNaN(timeMs) ? undefined : timeMs;
}
