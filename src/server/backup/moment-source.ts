// Opens the backup that holds a past moment, for a restore or an export. The file is verified completely first: its
// content hash describes only its newest revision, so a reader that stops earlier could not check it.

import { stat } from 'node:fs/promises';
import type { BackupHeader } from '../../backup/header.js';
import { BackupVerifier } from '../../backup/verifier.js';
import { KvorumError } from '../../base/errors.js';
import { RevisionTimeline, type RevisionSpan } from '../../kv/backup/timeline.js';
import { isBelowClockRule } from '../../kv/backup/revision-offset.js';
import { systemClock } from '../platform.js';
import { findUncertainPeriods } from './clock-errors.js';
import { isDirectory, listBackupFiles, readBackupSummary } from './catalog.js';
import { openUnverifiedFile, unreadableFileHandler, type BackupFile, type BackupFileOptions } from './file.js';
import {
  backupsCovering,
  describeMoment,
  isAfterAll,
  refusalError,
  selectCluster,
  type CatalogEntry,
  type Moment,
} from './moment-choice.js';
import { formatTime, parseZonedTime, type Period } from './periods.js';
import { checkDataLossAccepted } from './restore.js';

export interface MomentOptions extends BackupFileOptions {
  readonly revision?: number | undefined;
  /** An ISO 8601 time with a zone. It is parsed here, so that its refusal can list the available periods. */
  readonly time?: string | undefined;
  /** The name of a cluster, or the start of its id. */
  readonly sourceCluster?: string | undefined;
  readonly shortRevisions?: boolean | undefined;
  /** Where the verification of a large backup keeps its temporary file. Default: `TMPDIR`. */
  readonly scratchDirectory?: string | undefined;
  /** Receives a message for each file that is skipped because it is unusable. */
  readonly warn?: (message: string) => void;
}

export interface BackupAtMoment extends BackupFile {
  readonly path: string;
  readonly header: BackupHeader;
  readonly revision: number;
  /** When `revision` was written. */
  readonly written: RevisionSpan;
  /** Later revisions that are left out, although they may have been written before the requested time. */
  readonly uncertain: RevisionSpan | undefined;
  /** The newest revision in the given backups, except in those of other clusters that the clock already exceeds. */
  readonly newestRevision: number;
}

/** `--time` rounds down by at most this much. */
const roundingMsMax = 60_000;

/**
 * `paths` are files or directories. Without a revision or time, they must name one file, whose newest revision is used.
 * If the best backup is corrupt, the next one that covers the moment is tried. Rejects with `CONFIG` if none covers
 * it, and otherwise as `openBackupFile` does.
 */
export async function openBackupAtMoment(
  paths: readonly string[],
  signal: AbortSignal,
  options: MomentOptions,
): Promise<BackupAtMoment> {
  const all = await readCatalog(paths, signal, options);
  const backups = selectCluster(all, options.sourceCluster);
  const moment = resolveMoment(options, backups, await isOneFile(paths));
  // A needless margin would put the new cluster ahead of the clock, and a later restore would fall below it.
  const needsMargin = (entry: CatalogEntry): boolean =>
    backups.includes(entry) || !isBelowClockRule(entry.header, systemClock.wallMs(), options.shortRevisions);
  const newestRevision = all.filter(needsMargin).reduce((newest, { header }) => Math.max(newest, header.revision), 0);
  // A file whose period is unknown is corrupt. If it is the only one, its verification says why.
  const isOnlyCorrupt = backups.length === 1 && backups[0]?.period === undefined;
  const candidates = isOnlyCorrupt ? backups : backupsCovering(backups, moment);
  for (const candidate of candidates) {
    try {
      return Object.assign(await openVerified(candidate, backups, moment, signal, options), { newestRevision });
    } catch (error) {
      if (candidate === candidates.at(-1) || !isFileProblem(error)) throw error;
      options.warn?.(`${error.message}; trying another backup`);
    }
  }
  const advice = isAfterAll(backups, moment)
    ? ', which is after the newest one: if the cluster still runs, use kvorum undo or save a new backup'
    : 'timeMs' in moment
      ? ": if a leader's clock was wrong then, use --revision"
      : '';
  throw refusalError(`no backup covers ${describeMoment(moment)}${advice}`, backups);
}

export async function isOneFile([path, ...others]: readonly string[]): Promise<boolean> {
  return path !== undefined && others.length === 0 && !(await isDirectory(path));
}

function resolveMoment({ revision, time }: MomentOptions, backups: readonly CatalogEntry[], isOne: boolean): Moment {
  if (revision !== undefined) return { revision };
  if (time === undefined) {
    if (isOne && backups[0] !== undefined) return { revision: backups[0].header.revision };
    throw refusalError('a directory or several backups need --time or --revision: give one, or name one file', backups);
  }
  const timeMs = parseZonedTime(time);
  if (timeMs !== undefined) return { timeMs };
  const examples = '2026-01-31T14:06:00Z or 2026-01-31T14:06:00+01:00';
  throw refusalError(`--time must be a date and time with a zone, such as ${examples}, not ${time}`, backups);
}

/** A file that was named must be readable. One that was found in a directory is skipped with a warning. */
async function readCatalog(
  paths: readonly string[],
  signal: AbortSignal,
  { identities = [], warn }: MomentOptions,
): Promise<CatalogEntry[]> {
  const entries: CatalogEntry[] = [];
  const skipped: KvorumError[] = [];
  for (const { file, isFromDirectory } of await listBackupFiles(paths)) {
    try {
      // Opening a pipe would wait for its writer.
      if (!(await stat(file).catch(unreadableFileHandler(file))).isFile()) {
        throw new KvorumError('CONFIG', 'the backup must be read twice, so it cannot be a pipe: save it to a file');
      }
      const opened = await openUnverifiedFile(file, signal, identities);
      entries.push({ file, ...(await readBackupSummary(opened).finally(() => opened.close())) });
    } catch (error) {
      if (!isFromDirectory || !isFileProblem(error)) throw withPath(file, error);
      skipped.push(withPath(file, error));
    }
  }
  // If every file fails, the cause is usually the same, such as a missing key.
  if (entries.length === 0 && skipped[0] !== undefined) throw skipped[0];
  for (const { message } of skipped) warn?.(`skipping ${message}`);
  for (const { file, period } of entries) {
    if (period === undefined && entries.length > 1) warn?.(`skipping ${file}: it is corrupt or truncated`);
  }
  return entries;
}

async function openVerified(
  { file: path }: CatalogEntry,
  backups: readonly CatalogEntry[],
  moment: Moment,
  signal: AbortSignal,
  { identities = [], acceptDataLoss, scratchDirectory, onProgress }: MomentOptions,
): Promise<Omit<BackupAtMoment, 'newestRevision'>> {
  const file = await openUnverifiedFile(path, signal, identities, onProgress);
  const verifier = new BackupVerifier({ directory: scratchDirectory, checksFormatLevel: true });
  try {
    for await (const chunk of file) await verifier.push(chunk);
    const header = verifier.end();
    checkDataLossAccepted(header, acceptDataLoss);
    const timeline = new RevisionTimeline(header, verifier.revisionTimes);
    if ('timeMs' in moment) {
      const later = backups
        .map((backup) => backup.header)
        .filter(({ index }) => index > header.index)
        .sort((a, b) => a.index - b.index);
      checkTimeIsCertain(moment.timeMs, timeline, findUncertainPeriods(header, verifier.revisionTimes, later));
    }
    const revision = 'revision' in moment ? moment.revision : timeline.revisionBefore(moment.timeMs);
    // The file may have been replaced since its header was read.
    if (revision === undefined || revision < header.compactedRevision || revision > header.revision) {
      throw new KvorumError('CONFIG', `its history does not include ${describeMoment(moment)}`);
    }
    const uncertain = 'timeMs' in moment ? timeline.uncertainBefore(moment.timeMs) : undefined;
    const written = timeline.spanOf(revision);
    return { ...file, path, header, revision, written, uncertain };
  } catch (error) {
    await file.close();
    throw withPath(path, error);
  } finally {
    await verifier.close();
  }
}

/** Throws `CONFIG` if the backup cannot tell which of its revisions were written before the time. */
function checkTimeIsCertain(timeMs: number, timeline: RevisionTimeline, wrongClockPeriods: readonly Period[]): void {
  const problem = `it cannot tell which writes preceded ${formatTime(timeMs)}`;
  const period = wrongClockPeriods.find(({ startMs, endMs }) => startMs <= timeMs && timeMs <= endMs);
  if (period !== undefined) {
    const certainMs = period.startMs - 1;
    const revision = timeline.revisionBefore(certainMs);
    const earlier =
      revision === undefined ? '' : `, or a time up to ${formatTime(certainMs)}, which gives revision ${revision}`;
    throw new KvorumError('CONFIG', `${problem}, because the clock of a node was wrong: use --revision${earlier}`);
  }
  const span = timeline.uncertainBefore(timeMs);
  if (span?.earliestMs === undefined || timeMs - span.earliestMs <= roundingMsMax) return;
  throw new KvorumError(
    'CONFIG',
    `${problem}, because the times of revisions ${span.first} to ${span.last} may have been thinned out: use --revision; ${span.last} was the last revision before ${formatTime(span.latestMs)}`,
  );
}

function isFileProblem(error: unknown): error is KvorumError {
  return KvorumError.is(error) && ['CORRUPT', 'FORMAT', 'CONFIG'].includes(error.code);
}

function withPath<Failure>(path: string, error: Failure): Failure | KvorumError {
  if (!isFileProblem(error) || error.details['path'] === path) return error;
  return new KvorumError(error.code, `${path}: ${error.message}`, { details: error.details, cause: error });
}
