// Saves the backup of a running cluster, and starts again on another node if the sending node fails midway.

import { KvorumError, type BackupOptions, type KvorumClient } from '../../client/index.js';
import { printMessage } from '../terminal/output.js';
import { saveBackup, type SaveOptions } from './save.js';

/** A cluster of five voters works with two that have failed. */
const attemptsMax = 3;

export async function saveOnlineBackup(
  client: Pick<KvorumClient, 'backup'>,
  request: Pick<BackupOptions, 'from' | 'currentOnly' | 'timeoutMs'>,
  options: SaveOptions,
): Promise<void> {
  const { file, signal } = options;
  // What was written to stdout cannot be taken back.
  const mayRestart = request.from === undefined && file !== '-';
  for (let attempt = 1; ; attempt++) {
    // `saveBackup` verifies the backup itself, with its temporary file next to the output.
    await using source = await client.backup({ ...request, verify: false, signal });
    try {
      return await saveBackup(source, options);
    } catch (error) {
      if (!mayRestart || attempt === attemptsMax || !isNodeFailure(error)) throw error;
      printMessage(`warning: the backup from node ${source.header.nodeId} failed with ${error.code}; starting again`);
    }
  }
}

/** The client wraps the error of a node's disk. An error of this machine's disk has a system error as its cause. */
function isNodeFailure(error: unknown): error is KvorumError {
  if (!KvorumError.is(error)) return false;
  return error.code === 'DISK' ? KvorumError.is(error.cause) : ['UNAVAILABLE', 'TIMEOUT'].includes(error.code);
}
