// Reads and writes `start.json`, in which a node remembers its cluster file and the settings that protect its data. A
// member does not start without one of those settings, unless the operator has removed it from that same file, or
// says so. Settings are refused rather than carried over, because a copy of the directory must not write to the
// original's backups.

import { isAbsolute, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { shellCommand } from '../../base/printed-command.js';
import { readJsonFile, writeJsonFile } from '../../storage/data-dir/json-file.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import type { AuditConfig } from '../config/audit.js';
import type { BackupConfig } from '../config/backup.js';
import type { ClusterConfig } from '../config/cluster-file.js';
import { defaultNodeConfig } from '../config/node-config.js';

const recordPath = 'start.json';
const formatVersion = 1;

export interface StartRecord {
  /** An absolute path. Absent if the node had no cluster file. */
  readonly clusterFile?: string;
  /** An absolute path, by which a copy of the directory is recognized. */
  readonly dataDirectory?: string;
  /** The working directory, if `--backup-dir` was relative to it. */
  readonly workingDirectory?: string;
  readonly settings: readonly RecordedSetting[];
}

interface RecordedSetting {
  /** Its name in the cluster file. */
  readonly name: string;
  /** The arguments of `kvorum start` that set it. Empty if it came from the cluster file. */
  readonly flags: readonly string[];
}

export interface StartSettings {
  readonly cluster: ClusterConfig;
  readonly dataDirectory?: string;
  readonly backup?: BackupConfig | undefined;
  readonly audit?: AuditConfig | undefined;
  readonly dropSettings?: boolean | undefined;
}

/** `undefined` if no release that keeps the record has used the directory. Throws `CORRUPT` or `DISK`. */
export function readStartRecord(disk: Disk): StartRecord | undefined {
  // The checksum shows that `saveStartRecord` wrote the fields.
  return readJsonFile(disk, recordPath, formatVersion) as StartRecord | undefined;
}

/** A full disk must not stop the node. The earlier record then stays. */
export function saveStartRecord(disk: Disk, start: StartSettings): void {
  const { cluster, dataDirectory, backup } = start;
  const record: StartRecord = {
    ...(cluster.file === undefined ? {} : { clusterFile: cluster.file }),
    ...(dataDirectory === undefined ? {} : { dataDirectory: resolve(dataDirectory) }),
    ...(backup?.directory === undefined || isAbsolute(backup.directory) ? {} : { workingDirectory: process.cwd() }),
    settings: listSettings(start),
  };
  if (isDeepStrictEqual(record, readStartRecord(disk))) return;
  try {
    writeJsonFile(disk, recordPath, formatVersion, { ...record });
  } catch (error) {
    if (!isNoSpace(error)) throw error;
  }
}

/** Throws `CONFIG` if the start lacks a recorded setting, and nothing shows that this is intended. */
export function checkKeepsSettings(disk: Disk, start: StartSettings): void {
  const record = readStartRecord(disk);
  if (record === undefined || start.dropSettings === true) return;
  const { clusterFile } = record;
  const isSameFile = clusterFile !== undefined && clusterFile === start.cluster.file;
  const present = new Set(listSettings(start).map(({ name }) => name));
  if (hasMovedBackups(record, start)) present.delete('backup.directory');
  const missing = record.settings.filter(({ name, flags }) => !present.has(name) && (flags.length > 0 || !isSameFile));
  if (missing.length === 0) return;
  const needsFile = clusterFile !== undefined && missing.some(({ flags }) => flags.length === 0);
  const flags = [...(needsFile ? ['--cluster', clusterFile] : []), ...missing.flatMap((setting) => setting.flags)];
  const names = missing.map(({ name }) => name).join(', ');
  const remedy = flags.length === 0 ? 'give those settings again' : shellCommand`start it with ${flags}`;
  throw new KvorumError(
    'CONFIG',
    `this node last ran with ${names}, which this start lacks: ${remedy}, or start it once with --drop-settings (dropSettings in startServer) to do without`,
  );
}

/** Whether the same relative path now names another directory. */
function hasMovedBackups({ workingDirectory, settings }: StartRecord, { backup }: StartSettings): boolean {
  if (workingDirectory === undefined || backup?.directory === undefined) return false;
  const before = settings.find(({ name }) => name === 'backup.directory')?.flags.at(-1);
  return resolve(workingDirectory, backup.directory) === before && resolve(backup.directory) !== before;
}

function listSettings({ cluster, backup = {}, audit = {} }: StartSettings): RecordedSetting[] {
  const setting = (name: string, isInFile: boolean, flag = '', given?: string | number | readonly string[]) => {
    const flags = [given ?? []].flat().flatMap((value) => [flag, String(value)]);
    return isInFile || flags.length > 0 ? [{ name, flags }] : [];
  };
  const inFile = cluster.backup ?? {};
  return [
    setting('tls', cluster.tls !== undefined),
    setting(
      'backup.directory',
      inFile.directory !== undefined,
      '--backup-dir',
      backup.directory && resolve(backup.directory),
    ),
    setting(
      'backup.intervalMs',
      inFile.intervalMs !== undefined,
      '--backup-interval',
      backup.intervalMs && `${backup.intervalMs}ms`,
    ),
    setting('backup.keep', inFile.keep !== undefined, '--backup-keep', backup.keep),
    setting('backup.recipients', inFile.recipients !== undefined, '--backup-recipient', backup.recipients),
    setting('audit.level', cluster.audit?.level !== undefined, '--audit', audit.level),
    setting('audit.file', cluster.audit?.file !== undefined, '--audit-file', audit.file),
    setting('history.keepMs', cluster.node.history.keepMs > defaultNodeConfig.history.keepMs),
  ].flat();
}
