// Parses a point in a running cluster's history, and finds its revision.

import { InvalidArgumentError } from 'commander';
import { KvorumError, type Kvorum } from '../../client/index.js';
import { integerParser, parseDuration } from './options.js';
import { formatZonedTime, refuseFutureTime } from './times.js';

/** A revision or a time. */
export type Moment = number | Date;

export const momentHelp = 'a revision, a date such as 2026-01-31T12:00:00Z, or a duration before now such as 10m';

/** A time that was typed without a zone. */
export class ZonelessDate extends Date {}

const zonelessPattern = /^\d{4}-\d\d-\d\d([T ][\d:.]+)?$/i;

function toDate(text: string, expected: string): Date {
  if (/^\d+(\.\d+)?(ms|s|m|h|d)$/.test(text)) return new Date(Date.now() - parseDuration(text));
  const date = zonelessPattern.test(text) ? new ZonelessDate(text) : new Date(text);
  if (!/^\d{4}-\d\d-\d\d/.test(text) || Number.isNaN(date.getTime()))
    throw new InvalidArgumentError(`It must be ${expected}.`);
  refuseFutureTime(date.getTime());
  return date;
}

export function parseDate(text: string): Date {
  return toDate(text, 'a date such as 2026-01-31T12:00:00Z, or a duration such as 10m');
}

export function parseMoment(text: string): Moment {
  return /^\d+$/.test(text) ? integerParser(0)(text) : toDate(text, momentHelp);
}

export function formatMoment(moment: Moment): string {
  return typeof moment === 'number' ? String(moment) : formatZonedTime(moment.getTime());
}

export async function findRevision(client: Kvorum, moment: Moment): Promise<number> {
  return typeof moment === 'number' ? moment : client.revisionAt(moment);
}

/** Replaces the advice of a COMPACTED error, and throws any other error as it is. */
export function throwWithBackupAdvice(error: unknown): never {
  if (!KvorumError.is(error, 'COMPACTED')) throw error;
  const cause = error.message.replace(/; read without a revision/, '');
  const message = `${cause}; to get older keys from a backup, use kvorum export --from-backup and kvorum import ("Bring back one prefix" in docs/operations/restore.md)`;
  throw new KvorumError('COMPACTED', message, { details: error.details, cause: error });
}
