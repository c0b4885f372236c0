// Encodes a streamed response whose last field is shared with other calls (see `ResponseStream.send`). Each
// shared message is encoded once in each format, and the encoding lives as long as the message.

import { createObjectCache } from '../../../base/sharing.js';
import { encodeMessage } from './binary.js';
import { toJson } from './json.js';
import { encodeEvents } from './key-values.js';
import type { MessageInit, MessageName } from './schema.js';
import { tryEncodeWatchResponse } from './watch-response.js';

interface JsonField {
  readonly name: string;
  readonly isRepeated: boolean;
  /** The value, or the items of a repeated field without their brackets. */
  readonly text: Uint8Array;
}

const encodeOnce = createObjectCache<object, Uint8Array>();
const stringifyOnce = createObjectCache<object, JsonField>();
const comma = Buffer.from(',');

/** Returns parts that concatenate to the protobuf encoding, in which consecutive messages merge. */
export function encodeCached<Name extends MessageName>(
  name: Name,
  own: MessageInit<Name>,
  shared: readonly MessageInit<Name>[],
): Uint8Array[] {
  const fast = name === 'WatchResponse' ? tryEncodeWatchResponse(own, 0) : undefined;
  const parts = [fast ?? encodeMessage(name, own)];
  for (const message of shared) parts.push(encodeOnce(message, () => encodeShared(name, message)));
  return parts;
}

/** A shared message sets only one field. */
function encodeShared<Name extends MessageName>(name: Name, message: MessageInit<Name>): Uint8Array {
  const events = name === 'WatchResponse' ? (message as MessageInit<'WatchResponse'>).events : undefined;
  return events === undefined ? encodeMessage(name, message) : encodeEvents(events);
}

/** Returns parts that concatenate to the JSON text. */
export function stringifyCached<Name extends MessageName>(
  name: Name,
  own: MessageInit<Name>,
  shared: readonly MessageInit<Name>[],
): Uint8Array[] {
  const text = JSON.stringify(toJson(name, own));
  const fields = shared.map((message) => stringifyOnce(message, () => stringifyField(name, message)));
  const [first] = fields;
  if (first === undefined) return [Buffer.from(text)];
  const [open, close] = first.isRepeated ? ['[', ']'] : ['', ''];
  return [
    Buffer.from(`${text.slice(0, -1)}${text === '{}' ? '' : ','}"${first.name}":${open}`),
    ...fields.flatMap((field, at) => (at === 0 ? [field.text] : [comma, field.text])),
    Buffer.from(`${close}}`),
  ];
}

function stringifyField<Name extends MessageName>(name: Name, message: MessageInit<Name>): JsonField {
  const [[fieldName, value] = ['', null]] = Object.entries(toJson(name, message));
  const isRepeated = Array.isArray(value);
  const text = Buffer.from(JSON.stringify(value));
  return { name: fieldName, isRepeated, text: isRepeated ? text.subarray(1, -1) : text };
}
