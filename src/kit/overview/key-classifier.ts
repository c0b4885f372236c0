// Tells the keys of task queues, event logs and services from an application's own, for tools that see only a stream of
// writes. The prefixes are the user's choice, so they are learned from keys that only the kit writes. This file has no
// Node imports.

import { LogKeys } from '../log/layout.js';
import { TaskKeys } from '../task/stored/layout.js';

export type KitKind = 'queue' | 'log';

export interface KitKey {
  readonly kind: KitKind;
  readonly prefix: string;
  /** The key without the prefix. */
  readonly rest: string;
}

const listNames = (layout: object): string[] =>
  Object.values(layout).filter((name): name is string => typeof name === 'string' && /^[a-z]+\/?$/.test(name));

/** The directories, such as `t/`, and the single keys directly below a prefix. */
export const namesByKind: Readonly<Record<KitKind, readonly string[]>> = {
  queue: listNames(new TaskKeys('')),
  log: listNames(new LogKeys('')),
};

interface Shape {
  /** Matches from the end of the prefix, which is a separator, to the end of the key. */
  readonly key: RegExp;
  /** Matches the start of the value. */
  readonly value?: RegExp;
}

const below = (rest: string): RegExp => new RegExp(`(?<![A-Za-z\\d])(?:${rest})$`, 's');

const workerRegistration = { key: below('w/[^/]+'), value: /^\{"format":\d/ };
const logSettings = { key: below('about'), value: /"floor":"/ };
const followerCursor = { key: below('c/[^/]+/cursor'), value: /"kind":"(follow|on)"/ };
const serviceInstance = { key: /[\da-f]{32}$/, value: /^\{"address":/ };

/** The key of a request has no stamp yet. */
const revealingShapes: Readonly<Record<KitKind, readonly Shape[]>> = {
  queue: [
    { key: below('q/(?:[\\da-f]/|g/[^\\0]*\\0[\\da-f]{5})(?:[\\da-f]{20})?|(?:x|at|ct)/0[\\da-f]{11}.+') },
    workerRegistration,
  ],
  log: [{ key: below('e/[\\da-f]{20}') }, { key: below('e/'), value: /^\{"id":.*"timeMs":/ }, logSettings],
};

const namePattern = /(?<![A-Za-z\d])[a-z]+(?:\/|$)/g;

function findPrefix(shape: Shape, key: string, value: string): string | undefined {
  const match = shape.key.exec(key);
  return match === null || shape.value?.test(value) === false ? undefined : key.slice(0, match.index);
}

export class KeyClassifier {
  readonly #prefixes = { queue: new Set<string>(), log: new Set<string>() };

  /** Notes a key that was written or deleted. The start of its value is enough. */
  learn(key: string, value = ''): void {
    for (const kind of ['queue', 'log'] as const) {
      for (const shape of revealingShapes[kind]) {
        const prefix = findPrefix(shape, key, value);
        if (prefix !== undefined) this.#prefixes[kind].add(prefix);
      }
    }
  }

  /** Returns `undefined` for a key of no known queue or log. The queue of `log.on` takes precedence over its log. */
  classify(key: string): KitKey | undefined {
    const names = [...key.matchAll(namePattern)];
    for (const kind of ['queue', 'log'] as const) {
      for (const { 0: name, index } of names) {
        const prefix = key.slice(0, index);
        if (this.#prefixes[kind].has(prefix) && namesByKind[kind].includes(name))
          return { kind, prefix, rest: key.slice(index) };
      }
    }
    return undefined;
  }
}

/** Returns the prefix of the service if this is the key of one of its instances. */
export function findServicePrefix(key: string, value: string): string | undefined {
  return findPrefix(serviceInstance, key, value);
}

/** Whether a process writes such a key when it starts, even if it has no work. */
export function isRegistration(key: string, value: string, hasLease: boolean): boolean {
  const shapes = hasLease ? [workerRegistration, serviceInstance] : [logSettings, followerCursor];
  return shapes.some((shape) => findPrefix(shape, key, value) !== undefined);
}
