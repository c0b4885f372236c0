// Declares the frames of the wire protocol. A frame is one request, response or notification, sent as a
// msgpack array that starts with the frame's number. Its number, kind and ordered fields define its type,
// arity, encoder and validating decoder. Numbers and positions never change their meaning within a protocol
// version. A frame on a hot path may add a fast path that reads and writes message bytes directly
// (`withFastPath`). It must behave exactly like the declaration.

import { assert } from '../base/assert.js';
import { checkArity } from './checks.js';
import { count, optional, createRowReader, defineRow } from './fields.js';
import type { FieldCodec, Fields, FieldValue, FieldValues } from './fields.js';
import { readHello, type SupportedVersions } from './versions.js';
import type { MessageReader } from './message-reader.js';
import type { MessageWriter } from './message-writer.js';
import type { WireArray, WireFrame, WireValue } from './values.js';

/**
 * A frame's fast path, which skips the intermediate array. Both functions handle the bytes after the frame
 * number.
 */
export interface FastPath<T> {
  /** Must produce the same bytes as the declaration. */
  readonly write: (into: MessageWriter, frame: T) => void;
  /** If the reader sets `needsFallback`, the result is discarded and the generic decoder runs instead. */
  readonly read: (from: MessageReader) => T;
  /** Whether `write` supports this frame; `undefined` if it supports all. */
  readonly canEncode: ((frame: T) => boolean) | undefined;
}

export interface FrameDefinition<T extends HasKind> {
  /** Position 0. */
  readonly number: number;
  readonly kind: string;
  /** The number of positions, including the frame number. */
  readonly arity: number;
  readonly encode: (frame: T) => WireFrame;
  /** Throws `PROTOCOL` for a malformed frame. */
  readonly decode: (positions: WireArray) => T;
  readonly fastPath?: FastPath<T>;
  /** Set by `extendFrame`: the first declaration, and all the fields that were added to it. */
  readonly extension?: { readonly base: FrameDefinition<HasKind>; readonly fields: Fields };
}

export interface HasKind {
  readonly kind: string;
}

/** Flattens an intersection into one object type, keeping the fields' doc comments. */
type Flatten<T> = { readonly [N in keyof T]: T[N] };
type DeclaredFrame<K extends string, F extends Fields> = Flatten<{ readonly kind: K } & FieldValues<F>>;

/** The type that a declaration stands for. */
export type FrameValue<D> = D extends FrameDefinition<infer T> ? T : never;

export function defineFrame<K extends string, F extends Fields>(
  number: number,
  kind: K,
  fields: F,
): FrameDefinition<DeclaredFrame<K, F>> {
  const { fieldCount, push } = defineRow('', fields);
  const read = createRowReader('', fields);
  const arity = 1 + fieldCount;
  return {
    number,
    kind,
    arity,
    encode: (given) => {
      const positions: WireValue[] = [number];
      push(positions, given as unknown as FieldValues<F>);
      return positions;
    },
    decode: (positions) => {
      checkArity(positions, arity, kind);
      return read({ kind }, positions, 1) as DeclaredFrame<K, F>;
    },
  };
}

type ExtendedFrame<T, L extends Fields> = Flatten<T & { readonly [N in keyof L]?: FieldValue<L[N]> | undefined }>;

/**
 * Extends a frame with optional trailing fields from a later format level. They are sent only if one is set,
 * so older receivers can still read the frame without them. An extended frame can be extended again: a frame that
 * sets none of the new fields keeps its encoding.
 */
export function extendFrame<T extends HasKind, L extends Fields>(
  declared: FrameDefinition<T>,
  later: L,
): FrameDefinition<ExtendedFrame<T, L>> {
  if (declared.extension === undefined) return appendFields(declared, later);
  type Extended = FrameDefinition<ExtendedFrame<T, L>>;
  const { base, fields } = declared.extension;
  const narrow = declared as unknown as Extended;
  const wide = appendFields(base, { ...fields, ...later }) as unknown as Extended;
  const names = Object.keys(later);
  const narrowArity = base.arity + Object.keys(fields).length;
  const isWide = (given: Readonly<Record<string, unknown>>) => names.some((name) => given[name] !== undefined);
  return {
    ...wide,
    encode: (given) => (isWide(given) ? wide : narrow).encode(given),
    decode: (positions) => (positions.slice(narrowArity).some(isPresent) ? wide : narrow).decode(positions),
  };
}

function appendFields<T extends HasKind, L extends Fields>(
  declared: FrameDefinition<T>,
  later: L,
): FrameDefinition<ExtendedFrame<T, L>> {
  const names = Object.keys(later);
  const fields = Object.fromEntries(names.map((name) => [name, optional(later[name] as FieldCodec<unknown>)]));
  const { fieldCount, push } = defineRow('', fields);
  const read = createRowReader('', fields);
  const { number, kind, arity, encode, decode } = declared;
  return {
    number,
    kind,
    arity,
    extension: { base: declared as unknown as FrameDefinition<HasKind>, fields: later },
    encode: (given) => {
      const positions = [...encode(given as unknown as T)];
      const values = given as unknown as Readonly<Record<string, unknown>>;
      if (names.some((name) => values[name] !== undefined)) push(positions, values);
      return positions;
    },
    decode: (positions) => {
      const isExtended = positions.length === arity + fieldCount && positions.slice(arity).some(isPresent);
      if (!isExtended) return decode(positions) as unknown as ExtendedFrame<T, L>;
      const first = decode(positions.slice(0, arity));
      return read({ ...first } as unknown as Record<string, unknown>, positions, arity) as unknown as ExtendedFrame<
        T,
        L
      >;
    },
  };
}

function isPresent(position: unknown): boolean {
  return position !== null;
}

const versionFields = { protocolMin: count, protocolMax: count, formatLevelMax: count };

/**
 * Declares a side's first frame. It starts with the versions, and may have trailing fields unknown to this
 * version. `later` holds the fields that earlier versions do not send.
 */
export function defineHelloFrame<F extends Fields, L extends Fields = Record<never, never>>(
  number: number,
  fields: F,
  later?: L,
): FrameDefinition<Flatten<{ readonly kind: 'hello' } & SupportedVersions & FieldValues<F> & Partial<FieldValues<L>>>> {
  type Hello = Flatten<{ readonly kind: 'hello' } & SupportedVersions & FieldValues<F> & Partial<FieldValues<L>>>;
  const { arity, encode } = defineFrame(number, 'hello', { ...versionFields, ...fields });
  const read = createRowReader('', fields);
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
      if (isLonger)
        for (const [name, field] of tail) positions.push(values[name] === undefined ? null : field.write(values[name]));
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

/** Gives a hot frame a fast path. Unusual input falls back to the declaration. */
export function withFastPath<T extends HasKind>(
  declared: FrameDefinition<T>,
  write: (into: MessageWriter, frame: NoInfer<T>) => void,
  read: (from: MessageReader) => NoInfer<T>,
  canEncode?: (frame: NoInfer<T>) => boolean,
): FrameDefinition<T> {
  return { ...declared, fastPath: { write, read, canEncode } };
}

/** One declaration for each kind of a union. */
export type FrameTable<T extends HasKind> = {
  readonly [K in T['kind']]: FrameDefinition<Extract<T, { readonly kind: K }>>;
};

/** Encodes a union of frames, dispatching on `kind`. */
export interface FrameEncoder<T extends HasKind> {
  readonly encode: (frame: T) => WireFrame;
  /** Returns false and writes nothing if the frame has no fast path. */
  readonly writeFast: (into: MessageWriter, frame: T) => boolean;
}

/** Adds the decoder, which dispatches on the frame number. */
export interface FrameCodec<T extends HasKind> extends FrameEncoder<T> {
  /** `undefined` when position 0 is not the number of a frame of the union. */
  readonly decode: (positions: WireArray) => T | undefined;
  /** Returns `undefined` if the frame needs the generic `decode`. */
  readonly readFast: (from: MessageReader) => T | undefined;
}

export function frameCodec<T extends HasKind>(table: FrameTable<T>): FrameCodec<T> {
  const byKind = table as unknown as Readonly<Record<string, FrameDefinition<T>>>;
  const byNumber: (FrameDefinition<T> | undefined)[] = [];
  for (const declared of Object.values(byKind)) {
    const other = byNumber[declared.number];
    assert(other === undefined, `${declared.kind} and ${other?.kind} have the same frame number`);
    byNumber[declared.number] = declared;
  }
  return {
    encode: (given) => (byKind[given.kind] as FrameDefinition<T>).encode(given),
    decode: (positions) => {
      const number = positions[0];
      return typeof number === 'number' ? byNumber[number]?.decode(positions) : undefined;
    },
    writeFast: (into, given) => {
      const { fastPath, arity, number } = byKind[given.kind] as FrameDefinition<T>;
      if (fastPath === undefined || fastPath.canEncode?.(given) === false) return false;
      into.writeArrayHeader(arity);
      into.writeUint(number);
      fastPath.write(into, given);
      return true;
    },
    readFast: (from) => {
      const arity = from.readArrayHeader();
      const declared = byNumber[from.readUint()];
      if (declared?.fastPath === undefined || declared.arity !== arity) return undefined;
      const found = declared.fastPath.read(from);
      return from.needsFallback ? undefined : found;
    },
  };
}
