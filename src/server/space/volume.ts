// Fits the log's settings to a small volume. An empty node keeps four segments, and takes writes again only well above the
// threshold of a nearly full disk. If the volume could not hold both, no deletion would ever free that node.

import { existsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import { mebibyte } from '../../base/settings.js';
import { formatBytes } from '../../base/units.js';
import type { NodeConfig } from '../config/node-config.js';
import { lowDiskThresholdBytes, recoveredBytes } from './core/disk.js';

/** The active segment, two preallocated ones and the last sealed one. */
const keptSegments = 4;
/** Smaller segments would hardly lower the space that a node needs, because a flush of the store then dominates it. */
const segmentBytesMin = 4 * mebibyte;

/** Applies `fitToVolume` to the volume of an existing directory. A volume that reports no size counts as large. */
export async function fitToDataDirectory(config: NodeConfig, directory: string): Promise<NodeConfig> {
  const volumeBytes = await statfs(directory).then(
    ({ blocks, frsize }) => blocks * frsize,
    () => 0,
  );
  return fitToVolume(config, volumeBytes || Infinity, !existsSync(join(directory, 'identity.json')));
}

/** Throws `CONFIG` at a node's first start if the volume is too small even for the smallest segments. */
export function fitToVolume(config: NodeConfig, volumeBytes: number, isFirstStart: boolean): NodeConfig {
  // One more segment leaves space for the files of an empty store.
  const neededBytes = (segmentBytes: number): number =>
    (keptSegments + 1) * segmentBytes + recoveredBytes(lowDiskThresholdBytes(segmentBytes, config.store.groupBytesMax));
  let { segmentBytes } = config.wal;
  while (2 * neededBytes(segmentBytes) > volumeBytes && segmentBytes >= 2 * segmentBytesMin)
    segmentBytes = Math.ceil(segmentBytes / 2);
  if (isFirstStart && neededBytes(segmentBytes) > volumeBytes) {
    const sizes = `has ${formatBytes(volumeBytes)}, but a node needs at least ${formatBytes(neededBytes(segmentBytes))}`;
    throw new KvorumError('CONFIG', `the volume of the data directory ${sizes}: use a larger volume`);
  }
  if (segmentBytes === config.wal.segmentBytes) return config;
  const logBytesMax = Math.min(config.snapshot.logBytesMax, Math.floor(volumeBytes / 4));
  return { ...config, wal: { ...config.wal, segmentBytes }, snapshot: { ...config.snapshot, logBytesMax } };
}
