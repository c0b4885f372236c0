// Opens a scheduled backup on a node, and distinguishes a node that is still receiving the cluster's data from a
// backup that has failed.

import type { ServerNode } from '../node.js';
import { readLocalBackup } from './local-stream.js';
import type { PendingBackup } from './scheduler.js';

export interface BackupNode extends Pick<ServerNode, 'backups'> {
  readonly stateMachine: { readonly appliedIndex: number } | undefined;
  readonly snapshotStats: { readonly bytesReceived: number };
}

/** Returns `undefined` while no replica runs. */
export function openPendingBackup(node: BackupNode, signal: AbortSignal): PendingBackup | undefined {
  const { backups } = node;
  if (backups === undefined) return undefined;
  let isAwaitingFirstChunk = false;
  let wasDataReplaced = false;
  let earlier = readProgress(node);
  const read = async function* (): AsyncGenerator<Uint8Array, void> {
    isAwaitingFirstChunk = true;
    try {
      for await (const chunk of readLocalBackup(backups, signal)) {
        isAwaitingFirstChunk = false;
        yield chunk;
      }
    } catch (error) {
      // Each replica has its own service, and halts it before the store is replaced.
      wasDataReplaced = node.backups !== backups;
      throw error;
    } finally {
      isAwaitingFirstChunk = false;
    }
  };
  return {
    chunks: read(),
    wasDataReplaced: () => wasDataReplaced,
    isWaitingForCatchUp: () => {
      const now = readProgress(node);
      const hasAdvanced = now.appliedIndex !== earlier.appliedIndex || now.bytesReceived !== earlier.bytesReceived;
      earlier = now;
      return isAwaitingFirstChunk && (now.appliedIndex === 0 || hasAdvanced);
    },
  };
}

function readProgress(node: BackupNode): { appliedIndex: number; bytesReceived: number } {
  return { appliedIndex: node.stateMachine?.appliedIndex ?? 0, bytesReceived: node.snapshotStats.bytesReceived };
}
