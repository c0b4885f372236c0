// The `backup` section of the cluster file: where and how often a node saves backups, and how many it keeps.

import { resolve } from 'node:path';
import { z } from 'zod';
import { KvorumError } from '../../base/errors.js';

/** The settings of scheduled backups. */
export interface BackupConfig {
  /**
   * The directory for the backups, created if missing. Setting it turns scheduled backups on. In a cluster
   * file, a relative path starts at the file's directory.
   */
  readonly directory?: string | undefined;
  /** The time between backups, from one second to 21 days. Default: one hour. */
  readonly intervalMs?: number | undefined;
  /** How many of its backups each node keeps, from 1 to 10,000. Default: 24. */
  readonly keep?: number | undefined;
}

export interface BackupSchedule {
  /** An absolute path. */
  readonly directory: string;
  readonly intervalMs: number;
  readonly keep: number;
}

function wholeNumber(min: number, max: number): z.ZodType<number> {
  const range = `${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
  return z.number().refine((value) => Number.isInteger(value) && value >= min && value <= max, {
    error: ({ input }) => `must be a whole number from ${range}, not ${String(input)}`,
  });
}

export const backupFields = z.strictObject({
  directory: z
    .string()
    .regex(/^[^\0]+$/, 'must be a path')
    .optional(),
  intervalMs: wholeNumber(1_000, 21 * 86_400_000).optional(),
  keep: wholeNumber(1, 10_000).optional(),
});

/** Merges the options over the cluster file. Returns `undefined` if backups are off. Throws `CONFIG`. */
export function resolveBackupSchedule(options: BackupConfig = {}, file: BackupConfig = {}): BackupSchedule | undefined {
  const parsed = backupFields.safeParse({
    directory: options.directory ?? file.directory,
    intervalMs: options.intervalMs ?? file.intervalMs,
    keep: options.keep ?? file.keep,
  });
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new KvorumError('CONFIG', `backup.${issue?.path.join('.')} ${issue?.message}`);
  }
  const { directory, intervalMs, keep } = parsed.data;
  if (directory !== undefined) {
    return { directory: resolve(directory), intervalMs: intervalMs ?? 3_600_000, keep: keep ?? 24 };
  }
  if (intervalMs === undefined && keep === undefined) return undefined;
  throw new KvorumError(
    'CONFIG',
    'scheduled backups have an interval or a retention count, but no directory: set backup.directory or --backup-dir',
  );
}
