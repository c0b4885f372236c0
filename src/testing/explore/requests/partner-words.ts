// Describes the arguments and the results of the calls to a partner. It does so at once, because they may change later.

import { inspect } from 'node:util';
import { describeError } from '../report/errors.js';
import { shorten, shortenIds } from './shorten.js';

const argumentsLengthMax = 90;
const resultLengthMax = 48;

function describeValue(value: unknown): string {
  if (value instanceof URL) return value.href;
  if (typeof value === 'object' && value !== null && 'arrayBuffer' in value) {
    if ('status' in value) return `status ${String(value.status)}`;
    if ('method' in value && 'url' in value) return `${String(value.method)} ${String(value.url)}`;
  }
  return inspect(value, { breakLength: Infinity, compact: true, depth: 2, maxArrayLength: 5, maxStringLength: 200 });
}

export function describeArguments(args: readonly unknown[]): string {
  return shorten(shortenIds(args.map(describeValue).join(', ')), argumentsLengthMax);
}

export function describeOutcome(outcome: PromiseSettledResult<unknown>): string {
  if (outcome.status === 'rejected') return `the error "${describeError(outcome.reason)}"`;
  return outcome.value === undefined ? 'ok' : shorten(shortenIds(describeValue(outcome.value)), resultLengthMax);
}
