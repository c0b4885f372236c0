// `kvorum export --from-backup`: exports keys as of a revision or time from a backup, without a cluster.

import { checkRange } from '../../client/arguments.js';
import type { RangeSelection } from '../../client/index.js';
import {
  readHeader,
  readKeysAtRevision,
  savedDeadlines,
  type SavedEntry,
} from '../../server/backup/keys-at-revision.js';
import { openBackupAtMoment } from '../../server/backup/moment-source.js';
import { printMessage } from '../terminal/output.js';
import { writeExport, type ExportOutputOptions } from './export.js';
import type { IdentityFlags } from './key-options.js';
import { readIdentities } from './keys.js';
import type { MomentFlags } from './moment-options.js';
import { momentLines } from './restore-source.js';

export interface BackupExportFlags extends IdentityFlags, MomentFlags {
  readonly acceptDataLoss?: boolean;
}

export async function exportFromBackup(
  path: string,
  range: RangeSelection | undefined,
  flags: BackupExportFlags,
  output: ExportOutputOptions,
  signal: AbortSignal,
): Promise<void> {
  const { time, sourceCluster, acceptDataLoss } = flags;
  const bounds = checkRange(range ?? {});
  const identities = await readIdentities(flags);
  const warn = (message: string): void => printMessage(`warning: ${message}`);
  const options = { revision: flags.revision, time, sourceCluster, acceptDataLoss, identities, warn };
  const backup = await openBackupAtMoment([path], signal, options);
  try {
    const { revision, written, uncertain } = backup;
    const header = await readHeader(backup);
    // An overdue key is exported too, with its deadline, so that the file shows what an import will skip.
    const deadlines = savedDeadlines(header, Date.now());
    async function* readEntries(): AsyncGenerator<SavedEntry, void> {
      for await (const entry of readKeysAtRevision(backup, { ...bounds, revision })) {
        signal.throwIfAborted();
        yield entry;
      }
    }
    if (!output.json) for (const line of momentLines(backup)) printMessage(line);
    const facts = { backup: backup.path, writtenByMs: written.latestMs, uncertainThroughRevision: uncertain?.last };
    const source = {
      entries: readEntries(),
      revision: () => revision,
      clusterId: () => header.clusterId,
      readDeadlines: () => Promise.resolve(deadlines),
    };
    await writeExport(source, output, facts);
  } finally {
    await backup.close();
  }
}
