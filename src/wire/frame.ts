// A frame declared once: its number, its kind and its fields in the order of their positions give its type,
// its encoder, its checked decoder and its arity. The number of a frame and the meaning of its positions
// never change within a protocol version. A frame that is made very often may be encoded and decoded by hand
// beside its declaration, or written into a message and read from it directly, without positions; the
// declaration then still gives type and arity, and what both do must not differ.

import { assert } from '../base/assert.js';
import { checkArity } from './checks.js';
import { count, optional, readerOf, row } from './fields.js';
import type { Field, Fields, ValueOf, ValuesOf } from './fields.js';
import { readHello, type Versions } from './versions.js';
import type { MessageReader } from './message-reader.js';
import type { MessageWriter } from './message-writer.js';
import type { WireArray, WireFrame, WireValue } from './values.js';

/** A frame without positions in between: both are about what follows its number. */
export interface Direct<T> {
  /** The same bytes as those of its declaration. */
  readonly write: (into: MessageWriter, frame: T) => void;
  /** What it reads is void when the reader finds it odd: the declaration decides about it then. */
  readonly read: (from: MessageReader) => T;
  /** Which of its frames `write` is for; `undefined`: all. */
  readonly takes: ((frame: T) => boolean) | undefined;
}

export interface Frame<T extends Kinded> {
  /** Position 0. */
  readonly number: number;
  readonly kind: string;
  /** Positions, that of the number included. */
  readonly arity: number;
  readonly encode: (frame: T) => WireFrame;
  /** Throws `PROTOCOL`, naming what is wrong. */
  readonly decode: (positions: WireArray) => T;
  /** What a frame by hand was declared as. */
  readonly declared?: Frame<T>;
  readonly direct?: Direct<T>;
}

export interface Kinded {
  readonly kind: string;
}

/** One object type instead of an intersection, with the comments of its fields. */
type Flat<T> = { readonly [N in keyof T]: T[N] };
type Declared<K extends string, F extends Fields> = Flat<{ readonly kind: K } & ValuesOf<F>>;

/** The type that a declaration stands for. */
export type FrameOf<D> = D extends Frame<infer T> ? T : never;

export function frame<K extends string, F extends Fields>(
  number: number,
  kind: K,
  fields: F,
): Frame<Declared<K, F>> {
  const { width, push } = row('', fields);
  const read = readerOf('', fields);
  const arity = 1 + width;
  return {
    number,
    kind,
    arity,
    encode: (given) => {
      const positions: WireValue[] = [number];
      push(positions, given as unknown as ValuesOf<F>);
      return positions;
    },
    decode: (positions) => {
      checkArity(positions, arity, kind);
      return read({ kind }, positions, 1) as Declared<K, F>;
    },
  };
}

type Grown<T, L extends Fields> = Flat<T & { readonly [N in keyof L]?: ValueOf<L[N]> | undefined }>;

/**
 * A frame with positions that came with a later format level: they are there only where they say something,
 * which nobody has to read who does not know them.
 */
export function grown<T extends Kinded, L extends Fields>(declared: Frame<T>, later: L): Frame<Grown<T, L>> {
  const names = Object.keys(later);
  const fields = Object.fromEntries(names.map((name) => [name, optional(later[name] as Field<unknown>)]));
  const { width, push } = row('', fields);
  const read = readerOf('', fields);
  const { number, kind, arity, encode, decode } = declared;
  const byDeclaration = declared.declared;
  return {
    ...(byDeclaration === undefined ? {} : { declared: grown(byDeclaration, later) }),
    number,
    kind,
    arity,
    encode: (given) => {
      const positions = [...encode(given as unknown as T)];
      const values = given as unknown as Readonly<Record<string, unknown>>;
      if (names.some((name) => values[name] !== undefined)) push(positions, values);
      return positions;
    },
    decode: (positions) => {
      const hasGrown = positions.length === arity + width && positions.slice(arity).some(isSomething);
      if (!hasGrown) return decode(positions) as unknown as Grown<T, L>;
      const first = decode(positions.slice(0, arity));
      return read({ ...first } as unknown as Record<string, unknown>, positions, arity) as unknown as Grown<
        T,
        L
      >;
    },
  };
}

function isSomething(position: unknown): boolean {
  return position !== null;
}

const versionFields = { protocolMin: count, protocolMax: count, formatLevelMax: count };

/**
 * The first frame of a side: begins with its versions, and may be longer than this version knows. `later`:
 * what earlier versions do not send; absent then.
 */
export function hello<F extends Fields, L extends Fields = Record<never, never>>(
  number: number,
  fields: F,
  later?: L,
): Frame<Flat<{ readonly kind: 'hello' } & Versions & ValuesOf<F> & Partial<ValuesOf<L>>>> {
  type Hello = Flat<{ readonly kind: 'hello' } & Versions & ValuesOf<F> & Partial<ValuesOf<L>>>;
  const { arity, encode } = frame(number, 'hello', { ...versionFields, ...fields });
  const read = readerOf('', fields);
  const first = arity - Object.keys(fields).length;
  const tail = Object.entries(later ?? {});
  return {
    number,
    kind: 'hello',
    arity,
    encode: (given) => {
      const positions = [...encode(given as never)];
      const values = given as Readonly<Record<string, unknown>>;
      const isLonger = tail.some(([name]) => values[name] !== undefined);
      if (isLonger) for (const [name, field] of tail) positions.push(field.write(values[name]));
      return positions;
    },
    decode: (positions) =>
      readHello(positions, arity, (versions) => {
        const found = read({ kind: 'hello', ...versions }, positions, first);
        for (const [i, [name, field]] of tail.entries()) {
          const at = arity + i;
          if (at < positions.length && positions[at] !== null) found[name] = field.read(positions, at, name);
        }
        return found as Hello;
      }),
  };
}

/** A hot frame: `decode` is called with an array of the declared arity. */
export function byHand<T extends Kinded>(
  declared: Frame<T>,
  encode: (frame: NoInfer<T>) => WireFrame,
  decode: (positions: WireArray) => NoInfer<T>,
): Frame<T> {
  const { arity, kind } = declared;
  return {
    ...declared,
    encode,
    decode: (positions) => {
      checkArity(positions, arity, kind);
      return decode(positions);
    },
    declared,
  };
}

/** A frame that every request has: what comes out of the ordinary goes by its declaration. */
export function directly<T extends Kinded>(
  declared: Frame<T>,
  write: (into: MessageWriter, frame: NoInfer<T>) => void,
  read: (from: MessageReader) => NoInfer<T>,
  takes?: (frame: NoInfer<T>) => boolean,
): Frame<T> {
  return { ...declared, direct: { write, read, takes } };
}

/** One declaration for each kind of a union. */
export type FrameTable<T extends Kinded> = {
  readonly [K in T['kind']]: Frame<Extract<T, { readonly kind: K }>>;
};

/** Encoder of a union of frames, found by kind. */
export interface FrameEncoder<T extends Kinded> {
  readonly encode: (frame: T) => WireFrame;
  /** False for a frame that has only positions: then nothing was written. */
  readonly writeDirectly: (into: MessageWriter, frame: T) => boolean;
}

/** … and its decoder, which finds them by number. */
export interface FrameCodec<T extends Kinded> extends FrameEncoder<T> {
  /** `undefined` when position 0 is not the number of a frame of the union. */
  readonly decode: (positions: WireArray) => T | undefined;
  /** `undefined` for what only `decode` can judge. */
  readonly readDirectly: (from: MessageReader) => T | undefined;
}

export function frameCodec<T extends Kinded>(table: FrameTable<T>): FrameCodec<T> {
  const byKind = table as unknown as Readonly<Record<string, Frame<T>>>;
  const byNumber: (Frame<T> | undefined)[] = [];
  for (const declared of Object.values(byKind)) {
    const other = byNumber[declared.number];
    assert(other === undefined, `${declared.kind} and ${other?.kind} have one number`);
    byNumber[declared.number] = declared;
  }
  return {
    encode: (given) => (byKind[given.kind] as Frame<T>).encode(given),
    decode: (positions) => {
      const number = positions[0];
      return typeof number === 'number' ? byNumber[number]?.decode(positions) : undefined;
    },
    writeDirectly: (into, given) => {
      const { direct, arity, number } = byKind[given.kind] as Frame<T>;
      if (direct === undefined || direct.takes?.(given) === false) return false;
      into.array(arity);
      into.uint(number);
      direct.write(into, given);
      return true;
    },
    readDirectly: (from) => {
      const arity = from.array();
      const declared = byNumber[from.uint()];
      if (declared?.direct === undefined || declared.arity !== arity) return undefined;
      const found = declared.direct.read(from);
      return from.isOdd ? undefined : found;
    },
  };
}
