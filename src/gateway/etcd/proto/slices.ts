// Encodes a large response of the etcd API a slice at a time, and pauses between slices. Encoding the largest
// responses in one event-loop tick would take longer than an election timeout.

import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { encodeMessage } from './binary.js';
import { toJson } from './json.js';
import { getSchema, type AnyMessage, type MessageInit, type MessageName } from './schema.js';

/** A response that holds less memory is encoded at once, in a few milliseconds. */
export const largeResponseBytes = 1_048_576;

const sliceRecordsMax = 1_000;
const sliceBytesMax = 1_048_576;
/** Shorter JSON text waits for what follows, because each HTTP chunk costs a write. */
const chunkLengthMin = 65_536;

/** Resolves in a later event-loop tick. It may reject to end the encoding. */
type YieldTick = () => Promise<void>;

/** Returns pieces that concatenate to the message's protobuf encoding. */
export async function encodeInSlices<Name extends MessageName>(
  name: Name,
  message: MessageInit<Name>,
  pause: YieldTick,
): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for (const { name: field, number, type } of getSchema(name).fields) {
    const value = (message as AnyMessage)[field];
    const only = (some: unknown): Uint8Array => encodeMessage(name, { [field]: some } as MessageInit<Name>);
    if (value === undefined) continue;
    if (type.kind !== 'message') {
      pieces.push(only(value));
    } else if (type.name === 'KeyValue' && Array.isArray(value)) {
      for await (const slice of splitIntoSlices(value as MessageInit<'KeyValue'>[], pause)) pieces.push(only(slice));
    } else {
      for (const item of [value].flat()) {
        const nested = await encodeInSlices(type.name, item as AnyMessage, pause);
        const prefix = new BinaryWriter().tag(number, WireType.LengthDelimited).uint32(totalByteLength(nested));
        pieces.push(prefix.finish(), ...nested);
      }
    }
  }
  return pieces;
}

/** Yields the message's JSON text. A slice is formatted only when it is requested. */
export async function* stringifyInSlices<Name extends MessageName>(
  name: Name,
  message: MessageInit<Name>,
  pause: YieldTick,
): AsyncGenerator<Uint8Array> {
  let text = '';
  const take = (): Uint8Array => {
    const bytes = Buffer.from(text);
    text = '';
    return bytes;
  };
  for await (const format of listJsonPieces(name, message, pause)) {
    text += format();
    if (text.length >= chunkLengthMin) yield take();
  }
  if (text !== '') yield take();
}

/** Each piece is a function, so that no generator holds its text while a slow client is awaited. */
async function* listJsonPieces<Name extends MessageName>(
  name: Name,
  message: MessageInit<Name>,
  pause: YieldTick,
): AsyncGenerator<() => string> {
  let members = 0;
  yield () => '{';
  for (const { name: field, type, isRepeated } of getSchema(name).fields) {
    const value = (message as AnyMessage)[field];
    const only = (some: unknown): unknown => toJson(name, { [field]: some } as MessageInit<Name>)[field];
    const items: readonly unknown[] = Array.isArray(value) ? value : value === undefined ? [] : [value];
    if (items.length === 0 || (type.kind !== 'message' && only(value) === undefined)) continue;
    const label = `${members++ === 0 ? '' : ','}"${field}":`;
    if (type.kind !== 'message') {
      yield () => label + JSON.stringify(only(value));
      continue;
    }
    let separator = isRepeated ? `${label}[` : label;
    if (type.name === 'KeyValue' && isRepeated) {
      for await (const slice of splitIntoSlices(value as MessageInit<'KeyValue'>[], pause)) {
        yield () => separator + JSON.stringify(only(slice)).slice(1, -1);
        separator = ',';
      }
    } else {
      for (const item of items) {
        yield () => separator;
        yield* listJsonPieces(type.name, item as AnyMessage, pause);
        separator = ',';
      }
    }
    if (isRepeated) yield () => ']';
  }
  yield () => '}';
}

export function totalByteLength(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** Pauses before each slice. */
async function* splitIntoSlices(
  records: readonly MessageInit<'KeyValue'>[],
  pause: YieldTick,
): AsyncGenerator<MessageInit<'KeyValue'>[]> {
  for (let start = 0, end = 0; start < records.length; start = end) {
    await pause();
    const endMax = Math.min(records.length, start + sliceRecordsMax);
    for (let bytes = 0; end < endMax && bytes < sliceBytesMax; end++)
      bytes += (records[end]?.key?.length ?? 0) + (records[end]?.value?.length ?? 0);
    yield records.slice(start, end);
  }
}
