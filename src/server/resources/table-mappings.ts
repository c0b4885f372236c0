// Turns on the limit on memory-mapped tables in the process of `kvorum start`.

import { totalmem } from 'node:os';
import { hasProcFiles } from '../../base/platform.js';
import { limitTableMappings } from '../../storage/leveldb/mapping-limit.js';
import { readCgroupMemoryLimit } from '../config/cgroup.js';
import { nodeSettings } from '../config/node-config.js';
import { highDescriptorLimit } from './descriptor-plan.js';
import { readOpenFileLimit } from './open-files.js';

/** A table that is not mapped holds a descriptor, and only a high limit has descriptors reserved for that. */
export function limitMappingsToMemory(budgetBytes: number): void {
  const extraBudgetBytes = Math.max(0, budgetBytes - nodeSettings.memory.budgetBytes.default);
  if (hasProcFiles && readOpenFileLimit().limit >= highDescriptorLimit)
    limitTableMappings(Math.min(readCgroupMemoryLimit(), totalmem()) - extraBudgetBytes);
}
