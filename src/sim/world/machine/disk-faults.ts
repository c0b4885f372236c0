// Injects a single I/O error into a running machine's disk, and clears all disk faults on healing.

import { assertNever } from '../../../base/assert.js';
import type { DiskOperation } from '../../plan/faults.js';
import type { VirtualDisk } from '../disk/disk.js';
import type { VirtualStores } from '../disk/stores.js';

export function failNextOperation(operation: DiskOperation, disk: VirtualDisk, stores: VirtualStores): void {
  switch (operation) {
    case 'write':
      disk.failNextWrite = 'none';
      return;
    case 'shortWrite':
      disk.failNextWrite = 'part';
      return;
    case 'sync':
      disk.failNextSync = true;
      return;
    case 'read':
      disk.failNextRead = true;
      return;
    case 'batch':
      stores.failNextBatch = true;
      return;
    default:
      assertNever(operation);
  }
}

export function clearDiskFaults(disk: VirtualDisk, stores: VirtualStores): void {
  disk.failNextSync = false;
  disk.failNextWrite = undefined;
  disk.failNextRead = false;
  disk.latencySpikes = undefined;
  stores.failNextBatch = false;
  disk.slowdownFactor = 1;
  stores.slowdownFactor = 1;
  stores.historyCosts = undefined;
  stores.rangeReadMs = 0;
  disk.stuckUntilUs = 0;
  stores.stuckUntilUs = 0;
  disk.capacityBytes = Number.POSITIVE_INFINITY;
}
