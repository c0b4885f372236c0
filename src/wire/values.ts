// The types of the values in frames, before packing and after unpacking.

/** A value in an outgoing frame. `undefined` is sent as nil. */
export type WireValue = undefined | null | boolean | number | string | Uint8Array | readonly WireValue[];

/** A frame as positions, ready to be packed. */
export type WireFrame = readonly WireValue[];

/** An unpacked array: a frame, a record or a command. Its values have the types that the sender chose. */
export type WireArray = readonly unknown[];

/** Describes a value for an error message, omitting content that could be long. */
export function describeValue(value: unknown): string {
  if (value === null || value === undefined) return 'nil';
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (typeof value === 'string') return `text of ${value.length} characters`;
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (Array.isArray(value)) return `an array of ${value.length}`;
  return `a ${typeof value}`;
}
