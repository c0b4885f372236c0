// The `backup` section of the cluster file: where and how often a node saves backups, and how many it keeps.

import { resolve } from 'node:path';
import { z } from 'zod';
import { checkRecipients, recipientsMax } from '../../backup/encryption.js';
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
  /** Encrypts the backups to these 1 to 32 age public keys (`age1...`). Default: no encryption. */
  readonly recipients?: readonly string[] | undefined;
}

export interface BackupSchedule {
  /** An absolute path. */
  readonly directory: string;
  readonly intervalMs: number;
  readonly keep: number;
  readonly recipients?: readonly string[] | undefined;
}

function integerSchema(min: number, max: number): z.ZodType<number> {
  const range = `${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
  return z.number().refine((value) => Number.isInteger(value) && value >= min && value <= max, {
    error: ({ input }) => `must be a whole number from ${range}, not ${String(input)}`,
  });
}

/** @internal */
export const backupSchema = z.strictObject({
  directory: z
    .string()
    .regex(/^[^\0]+$/, 'must be a path')
    .optional(),
  intervalMs: integerSchema(1_000, 21 * 86_400_000).optional(),
  keep: integerSchema(1, 10_000).optional(),
  recipients: z
    .array(z.string().regex(/^age1[a-z0-9]+$/, 'must be an age public key (age1...), never a private key'))
    .min(1, 'must have at least one public key')
    .max(recipientsMax, `must have at most ${recipientsMax} public keys`)
    .optional(),
});

/** Merges the options over the cluster file. Returns `undefined` if backups are off. Throws `CONFIG`. */
export function resolveBackupSchedule(options: BackupConfig = {}, file: BackupConfig = {}): BackupSchedule | undefined {
  const parsed = backupSchema.safeParse({
    directory: options.directory ?? file.directory,
    intervalMs: options.intervalMs ?? file.intervalMs,
    keep: options.keep ?? file.keep,
    recipients: options.recipients ?? file.recipients,
  });
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new KvorumError('CONFIG', `backup.${issue?.path.join('.')} ${issue?.message}`);
  }
  const { directory, intervalMs, keep, recipients } = parsed.data;
  if (directory !== undefined) {
    return { directory: resolve(directory), intervalMs: intervalMs ?? 3_600_000, keep: keep ?? 24, recipients };
  }
  // Recipients alone are no error: they may be set for all nodes, and the directory for one.
  if (intervalMs === undefined && keep === undefined) return undefined;
  throw new KvorumError(
    'CONFIG',
    'scheduled backups have an interval or a retention count, but no directory: set backup.directory or --backup-dir',
  );
}

/** Rejects with `CONFIG` for invalid settings, including a recipient that the encryption would reject. */
export async function checkBackupSchedule(options?: BackupConfig, file?: BackupConfig): Promise<void> {
  const recipients = resolveBackupSchedule(options, file)?.recipients;
  if (recipients !== undefined) await checkRecipients(recipients, 'backup.recipients');
}
