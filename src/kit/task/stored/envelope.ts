// The envelope around the input of a task, which holds its code, nonce, parent and history: the marker of a value with
// version 255, a line of JSON, and then the input. This file has no Node imports.

import { concatBytes, toBytes } from '../../../base/bytes.js';
import { tryParseRecord } from '../../common/json-record.js';
import type { StoredRecord, TaskRecord } from './records.js';

/** The highest format of envelopes and journals that this release can run. */
export const taskFormatVersion = 1;

/** The task that waits for a child. */
export interface ParentLink {
  readonly prefix: string;
  readonly id: string;
  readonly createdMs: number;
}

export interface TaskInputEnvelope {
  readonly format: number;
  /** Mixed into the ids that the handler generates. */
  readonly nonce?: string | undefined;
  /** Absent in the envelope with which a child is started. */
  readonly code?: number | undefined;
  readonly parent?: ParentLink | undefined;
  /** The round whose history has steps that must not run again under a new id. */
  readonly history?: number | undefined;
}

export interface EnvelopeContent {
  readonly envelope: TaskInputEnvelope | undefined;
  readonly input: Uint8Array;
}

const envelopeMarker = Uint8Array.of(0, 0x6b, 0x76, 0xff);
const newlineByte = 10;

/**
 * Where the encoded value begins. A task of `log.on`, which has no fingerprint, stores the event's header line
 * first.
 */
export function valueOffset({ header, payload }: StoredRecord<TaskRecord>): number {
  return header.hash === '' ? payload.indexOf(newlineByte) + 1 : 0;
}

/** An envelope that cannot be parsed counts as one of a later format. */
export function unwrapEnvelope(record: StoredRecord<TaskRecord>): EnvelopeContent {
  const { payload } = record;
  const start = valueOffset(record);
  if (envelopeMarker.some((byte, at) => payload[start + at] !== byte)) return { envelope: undefined, input: payload };
  const end = payload.indexOf(newlineByte, start);
  const line = payload.subarray(start + envelopeMarker.length, Math.max(end, 0));
  const envelope = tryParseRecord<TaskInputEnvelope>(line, { format: 'number' });
  if (envelope === undefined) return { envelope: { format: Infinity }, input: payload };
  return { envelope, input: concatBytes([payload.subarray(0, start), payload.subarray(end + 1)]) };
}

/** Returns the payload for a record whose payload is the bare input. */
export function wrapInEnvelope(record: StoredRecord<TaskRecord>, envelope: TaskInputEnvelope): Uint8Array {
  const { payload } = record;
  const start = valueOffset(record);
  const line = toBytes(`${JSON.stringify(envelope)}\n`);
  return concatBytes([payload.subarray(0, start), envelopeMarker, line, payload.subarray(start)]);
}
