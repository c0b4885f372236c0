// Describes requests and their results for a story.

import { inspect } from 'node:util';
import { KvorumError } from '../../../base/errors.js';
import { escapeControls, tryDecodeUtf8 } from '../../../base/escapes.js';
import type { KeyRecord } from '../../../kv/commands.js';
import type { RecordedRequest } from '../run/events.js';
import { KeyNames } from './key-names.js';
import { formatKey, hasSucceeded, type Step } from './steps.js';

const stepsShownMax = 3;
const valueLengthMax = 48;
/** Longer values are cut before they are decoded. */
const valueBytesMax = 4_096;

export function learnKeyNames(requests: readonly RecordedRequest[]): KeyNames {
  const names = new KeyNames();
  for (const { steps } of requests) for (const step of steps) names.learn(step);
  return names;
}

/** Keeps both ends of a long text, since the end of a JSON object is as likely to matter as its start. */
export function shorten(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const endLength = Math.floor(lengthMax / 3);
  return `${text.slice(0, lengthMax - endLength - 1)}…${text.slice(-endLength)}`;
}

/** The first or the last digits of a generated id are enough to recognize it. */
export function shortenIds(text: string): string {
  return text
    .replace(/\b([0-9a-f]{8})(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/gi, '$1…')
    .replace(/\b[0-9a-f]{18,}([0-9a-f]{6})\b/g, '…$1');
}

function formatValue(value: Uint8Array): string {
  const text = value.length > valueBytesMax ? undefined : tryDecodeUtf8(value);
  if (text === undefined) return `(${value.length} bytes)`;
  return text === '' ? '""' : shorten(shortenIds(escapeControls(text)), valueLengthMax);
}

function describeOwnStep({ verb, key, value }: Step): string {
  const target = key === '' ? verb : `${verb} ${formatKey(key)}`;
  if (value === undefined) return target;
  return `${target} ${verb === 'increment' ? 'by' : '='} ${formatValue(value)}`;
}

/** Empty if all steps are the bookkeeping of the kit. */
export function describeSteps(steps: readonly Step[], names: KeyNames): string {
  const texts = steps.map((step) => names.name(step)?.text ?? describeOwnStep(step)).filter((text) => text !== '');
  const hiddenCount = texts.length - stepsShownMax;
  return [...texts.slice(0, stepsShownMax), ...(hiddenCount > 0 ? [`${hiddenCount} more`] : [])].join(', ');
}

export function describeRequest({ steps, request }: RecordedRequest, names: KeyNames): string {
  if (request === undefined) return steps.map(({ verb, value }) => `${verb}(${value && tryDecodeUtf8(value)})`).join();
  const text = describeSteps(steps, names);
  const isGuarded = steps[0]?.key !== '' && 'guard' in request && request.guard !== undefined;
  return isGuarded && text !== '' ? `${text} (guarded)` : text;
}

/** `undefined` if the request has no result yet. */
export function describeResult({ request, role, steps, result, partnerResult }: RecordedRequest): string | undefined {
  if (request === undefined || result === undefined) return partnerResult;
  if (result instanceof KvorumError) return role === 'read' ? result.code : `${result.code}, outcome ${result.outcome}`;
  if (role !== 'read') {
    if (!hasSucceeded(request, result)) return steps[0]?.verb === 'lock' ? 'taken by another' : 'condition failed';
    // The write of a contender succeeds whether or not another one holds the lock.
    if (steps[0]?.verb === 'lock') return 'in its queue';
    const isIncrement = steps.length === 1 && steps[0]?.verb === 'increment' && result.kind === 'transacted';
    return isIncrement ? describeRecord(result.results.at(-1)?.records[0]) : 'ok';
  }
  if (result.kind === 'getResponse') return describeRecord(result.record);
  if (result.kind === 'page') return describeRecords(result.records);
  if (result.kind === 'counted') return String(result.count);
  if (result.kind !== 'transacted') return 'ok';
  return result.results
    .slice(0, stepsShownMax)
    .map(({ records }) => (records.length > 1 ? describeRecords(records) : describeRecord(records[0])))
    .join(', ');
}

/** An object of a class may be huge. Of an HTTP response, the status says enough. */
export function describeResponse(value: unknown): string {
  const isObject = typeof value === 'object' && value !== null;
  if (isObject && 'statusCode' in value) return `responds with status ${String(value.statusCode)}`;
  const isPlain = isObject && (Array.isArray(value) || value.constructor?.name === 'Object');
  const isOpaque = isObject && (!isPlain || Object.values(value).some((field) => typeof field === 'function'));
  if (value === undefined || isOpaque) return 'responds';
  return `responds with ${shorten(inspect(value, { breakLength: Infinity, compact: true, depth: 1 }), valueLengthMax)}`;
}

function describeRecord(record: KeyRecord | undefined): string {
  return record === undefined ? 'nothing' : formatValue(record.value);
}

function describeRecords(records: readonly KeyRecord[]): string {
  if (records.length === 0) return 'nothing';
  return records.length > 2 ? `${records.length} keys` : records.map(({ key }) => formatKey(key)).join(', ');
}
