// Converts the options of an index query to a range of entries, and encodes its cursors.

import { prefixEnd, type ByteString } from '../../../base/bytes.js';
import type { Revision } from '../../../kv/commands.js';
import * as check from '../../arguments.js';
import { remainingRange, type KeyRange } from '../../keys/key-order.js';
import { optionNames, type ReadOptions } from '../../options.js';
import type { IndexLayout } from './layout.js';
import type { QueryParts } from './part-types.js';
import { encodePart, encodeParts, encodeTextPrefix } from './tuple.js';
import type { IndexCountOptions, IndexPageOptions } from './types.js';
import { rejectUndefinedField } from '../../calls/undefined-fields.js';

export interface QueryOptions extends IndexPageOptions, ReadOptions {
  readonly equals?: unknown;
  readonly start?: unknown;
  readonly end?: unknown;
  readonly prefix?: unknown;
}

export interface IndexQuery {
  /** `undefined` if no entry can match. */
  readonly span: KeyRange | undefined;
  /** The span without the effect of a cursor. */
  readonly whole: KeyRange;
  readonly parts: QueryParts;
  readonly reverse: boolean;
  readonly limit: number;
  readonly readOptions: ReadOptions;
}

export interface IndexCountQuery extends Pick<IndexQuery, 'span' | 'parts' | 'readOptions'> {
  readonly isApproximate: boolean;
}

const selectionNames = ['equals', 'start', 'end', 'prefix'];
const pageNames = [...selectionNames, 'reverse', 'limit', 'after'];
const defaultPageLimit = 100;
const pageLimitMax = 10_000;

export function parseQuery(
  index: IndexLayout,
  options: QueryOptions,
  call: 'page' | 'rangeBy' | 'page in a transaction',
): IndexQuery {
  const names = call === 'page in a transaction' ? pageNames : [...pageNames, ...optionNames.get];
  const given = check.copyOptions(options, call, names, undefined, rejectUndefinedField);
  const { equals, start, end, prefix, reverse, limit, after, ...readOptions } = given;
  const selection = parseSelection(index, { equals, start, end, prefix });
  const { whole } = selection;
  const query = {
    ...selection,
    reverse: check.checkBooleanOption(reverse, 'reverse'),
    limit: call === 'rangeBy' ? check.checkLimit(limit) : checkPageLimit(limit),
    readOptions,
  };
  if (after === undefined) return query;
  const { key, revision } = decodeCursor(index, after);
  if (key < whole.start || (whole.end !== undefined && key >= whole.end))
    throw check.invalidArgumentError(
      'after is the cursor of another query; pass the same equals, start, end and prefix for every page',
    );
  return { ...query, span: remainingRange(whole, key, query.reverse), readOptions: { revision, ...readOptions } };
}

export function parseCountQuery(index: IndexLayout, options: QueryOptions & IndexCountOptions): IndexCountQuery {
  const names = [...selectionNames, 'approximate', ...optionNames.get];
  const given = check.copyOptions(options, 'countBy', names, undefined, rejectUndefinedField);
  const { equals, start, end, prefix, approximate, ...readOptions } = given;
  const isApproximate = check.checkBooleanOption(approximate, 'approximate');
  return { ...parseSelection(index, { equals, start, end, prefix }), isApproximate, readOptions };
}

function parseSelection(
  index: IndexLayout,
  { equals = [], start, end, prefix }: QueryOptions,
): Pick<IndexQuery, 'span' | 'whole' | 'parts'> {
  if (prefix !== undefined && (start !== undefined || end !== undefined))
    throw check.invalidArgumentError('prefix cannot be combined with start or end; give one of them');
  const leading =
    index.entryPrefix +
    encodeParts(equals, 'equals') +
    (prefix === undefined ? '' : encodeTextPrefix(prefix, 'prefix'));
  const boundOf = (part: unknown, name: string): ByteString =>
    check.checkRangeBound(part === undefined ? leading : leading + encodePart(part, name), name);
  const whole = {
    start: boundOf(start, 'start'),
    end: end === undefined ? prefixEnd(boundOf(end, 'end')) : boundOf(end, 'end'),
  };
  if (whole.end !== undefined && whole.start > whole.end)
    throw check.invalidArgumentError('start must not sort after end, even with reverse; end is exclusive');
  const bounds = Object.entries({ start, end, prefix }).filter(([, part]) => part !== undefined);
  return { span: whole.start === whole.end ? undefined : whole, whole, parts: { equals, bounds } as QueryParts };
}

function checkPageLimit(given: number = defaultPageLimit): number {
  if (check.checkLimit(given) <= pageLimitMax) return given;
  throw check.invalidArgumentError(`the limit of a page must be at most ${pageLimitMax}, not ${given}; use rangeBy`);
}

export function encodeCursor(entryKey: Uint8Array, revision: Revision | undefined): string {
  return Buffer.concat([Buffer.from(`${revision ?? ''} `), entryKey]).toString('base64url');
}

function decodeCursor(index: IndexLayout, cursor: unknown): { key: ByteString; revision: Revision | undefined } {
  const text = typeof cursor === 'string' ? Buffer.from(cursor, 'base64url').toString('latin1') : '';
  const [, revision, key = ''] = /^(\d{1,16})? (.{1,4096})$/s.exec(text) ?? [];
  if (key.startsWith(check.checkKey(index.entryPrefix)))
    return { key, revision: revision === undefined ? undefined : Number(revision) };
  throw check.invalidArgumentError(
    `after must be the cursor "next" of a page of index ${index.name}, not ${check.describeArgument(cursor)}`,
  );
}
