// Turns the results of calls and commands into values that are the same in every run. Messages are free to change.

import type { KvorumError } from '../../../src/client/index.js';

/** The fields that hold times, ids, addresses or messages. Only their type is compared. */
const volatileField = /(Ms|^time|Id|_id|^lease|address|endpoints|message|^detail|^error|ommand)$/;

export function countEach(items: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const item of items.toSorted()) counts.set(item, (counts.get(item) ?? 0) + 1);
  return counts;
}

/** As in `2 ok, 1 CONFLICT`. */
export function tally(items: readonly string[]): string {
  return [...countEach(items)].map(([item, count]) => `${count} ${item}`).join(', ');
}

/** As in `CONFLICT/none {holder,index,reason}`, with the outcome and the names of the details. Other errors end the run. */
export function describeError(error: unknown): string {
  const { code, outcome, details } = error as Partial<KvorumError>;
  if (details === undefined) throw error;
  return `${code}/${outcome} {${Object.keys(details).sort().join()}}`;
}

export function repeat<T>(count: number, call: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => call(index));
}

/** Counts the calls by how they end. */
export async function outcomesOf(calls: readonly Promise<unknown>[]): Promise<string> {
  return tally(await Promise.all(calls.map((call) => call.then(() => 'ok', describeError))));
}

/** Parses lines of JSON, and keeps any other line as text. */
export function parseOutput(text: string): unknown[] {
  const mask = (name: string, value: unknown): unknown => (volatileField.test(name) ? typeof value : value);
  const lines = text.split('\n').filter((line) => line !== '');
  return lines.map((line): unknown => (/^[[{]/.test(line) ? JSON.parse(line, mask) : line));
}

/** The paths of all fields, without the indexes of arrays. It describes output whose values are measurements. */
export function fieldsOf(value: unknown): Record<string, true> {
  const listPaths = (one: unknown, path: string): string[] => {
    if (typeof one !== 'object' || one === null) return [path];
    if (Array.isArray(one)) return one.flatMap((item) => listPaths(item, path));
    return Object.entries(one).flatMap(([name, field]) => listPaths(field, `${path}/${name}`));
  };
  return Object.fromEntries(listPaths(value, '').map((path) => [path, true]));
}
