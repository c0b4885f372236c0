// Describes the arguments and the results of the calls to a partner. It does so at once, because they may change later.

import { inspect, type InspectOptions } from 'node:util';
import { describeError } from '../report/errors.js';
import { shorten, shortenIds } from './shorten.js';

const summaryLengthMax = 90;
/** The story shortens a text further, once it knows the others. */
const textLengthMax = 20_000;
const briefly = { depth: 2, maxArrayLength: 5, maxStringLength: 200 };
const fully = { depth: 8, maxArrayLength: 200, maxStringLength: textLengthMax };

function describeValue(value: unknown, limits: InspectOptions): string {
  if (value instanceof URL) return value.href;
  if (typeof value === 'object' && value !== null && 'arrayBuffer' in value) {
    if ('status' in value) return `status ${String(value.status)}`;
    if ('method' in value && 'url' in value) return `${String(value.method)} ${String(value.url)}`;
  }
  return inspect(value, { breakLength: Infinity, compact: true, ...limits });
}

/** Enough for the search to tell calls apart. */
export function summarizeArguments(args: readonly unknown[]): string {
  return shorten(shortenIds(args.map((value) => describeValue(value, briefly)).join(', ')), summaryLengthMax);
}

export function describeArguments(args: readonly unknown[]): string {
  return shorten(args.map((value) => describeValue(value, fully)).join(', '), textLengthMax);
}

export function describeOutcome(outcome: PromiseSettledResult<unknown>, isForStory: boolean): string {
  if (outcome.status === 'rejected') return `the error "${describeError(outcome.reason)}"`;
  return isForStory ? describeArguments([outcome.value]) : 'ok';
}
