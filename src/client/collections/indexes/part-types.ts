// Refuses a query whose parts have another type than the index holds there, as when a date arrives as text. Types sort
// apart, so such a query would select every record or none.

import * as check from '../../arguments.js';
import { encodePart, partEnd } from './tuple.js';
import type { IndexPart } from './types.js';

/** The parts of a query, which have been validated. */
export interface QueryParts {
  readonly equals: readonly IndexPart[];
  /** `start`, `end` and `prefix`, as far as they are given. */
  readonly bounds: readonly (readonly [name: string, part: IndexPart])[];
}

interface NamedIndex {
  readonly name: string;
  readonly entryPrefix: string;
}

interface Peeker {
  peek(prefix: string): Promise<string | undefined>;
}

const typeNames: Readonly<Record<string, string>> = { s: 'string', n: 'number', d: 'date', b: 'boolean' };

export class PartTypes {
  readonly #index: NamedIndex;
  /** The types of the leading parts of the entries that queries have seen, with one letter for each part. They need no check. */
  readonly #seen = new Set<string>();

  constructor(index: NamedIndex) {
    this.#index = index;
  }

  /** `found` is the first entry that the query has read. Further entries are read only if it leaves a type in doubt. */
  async check(snapshot: Peeker, { equals, bounds }: QueryParts, found: string | undefined): Promise<void> {
    this.#learn(found);
    const named = equals.map((part, at) => [at, `part ${at + 1} of the key`, part] as const);
    for (const [at, name, part] of [...named, ...bounds.map((bound) => [equals.length, ...bound] as const)]) {
      const leading = equals.slice(0, at).map(encode);
      const type = encode(part).charAt(0);
      const signature = [...leading.map((one) => one.charAt(0)), type].join('');
      if (this.#seen.has(signature)) continue;
      const prefix = this.#index.entryPrefix + leading.join('');
      const peek = async (rest: string): Promise<string | undefined> => this.#learn(await snapshot.peek(prefix + rest));
      const held = (await peek(''))?.charAt(prefix.length);
      if (held === undefined || this.#seen.has(signature) || (await peek(type)) !== undefined) continue;
      // An index may hold several types, so a value that is merely absent is no mistake.
      const meant = convert(part, held);
      if (at < equals.length && (meant === undefined || (await peek(encode(meant))) === undefined)) return;
      throw check.invalidArgumentError(
        `${name} is a ${typeNames[type]}, but index ${this.#index.name} has ${held === partEnd ? 'no part there' : `a ${typeNames[held]} there; convert it`}`,
      );
    }
  }

  #learn(entryKey: string | undefined): string | undefined {
    let types = '';
    for (const part of entryKey?.slice(this.#index.entryPrefix.length).split(partEnd) ?? []) {
      if (part === '') break;
      this.#seen.add((types += part.charAt(0)));
    }
    return entryKey;
  }
}

function encode(part: IndexPart): string {
  return encodePart(part, 'a part');
}

/** The value of another type that a caller has most likely meant. */
function convert(part: IndexPart, type: string): IndexPart | undefined {
  if (type === 's') return typeof part === 'object' ? part.toISOString() : String(part);
  if (type === 'b') return part === 'true' || part === 'false' ? part === 'true' : undefined;
  const converted = type === 'd' ? new Date(part as string) : Number(part);
  return Number.isNaN(Number(converted)) || type === partEnd ? undefined : converted;
}
