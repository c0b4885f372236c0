// Injects disk faults into a node's real files. A torn tail changes only bytes after the last completed sync,
// which a crash may lose. Corruption changes synced bytes, which the node must detect. Files are modified
// only while the node is down, and corruption must be distinguishable from the normal end of the log.

import { closeSync, existsSync, fstatSync, openSync, readdirSync, truncateSync } from 'node:fs';
import { readFileSync, readSync, rmSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../base/prng.js';
import {
  fullDiskMarker,
  blockSyncsMarker,
  syncOffsetsBytes,
  syncOffsetsName,
} from '../../storage/disk/sync-tracking.js';

/** A node's data directory, and the directory where the node records the synced offsets of its WAL. */
export interface NodeDirectories {
  readonly dataDirectory: string;
  readonly syncLogDirectory: string;
}

/** A non-empty WAL segment. */
interface SyncedSegment {
  /** Relative to the data directory. */
  readonly relativePath: string;
  readonly fullPath: string;
  /** Every byte below this offset is durable. */
  readonly syncedBytes: number;
  /** The end of the data that was handed to the operating system. */
  readonly writtenBytes: number;
  readonly changedAtMs: number;
}

/** The size of a segment header. A segment of this size is empty. */
const segmentHeaderBytes = 4_096;
const sectorBytes = 512;
/** A write in flight at the crash may have reached this far beyond the recorded offset. */
const inFlightWriteBytes = 16_384;

/**
 * Zeroes or garbles all or part of the data that the killed node had not synced. Returns a description, or
 * `undefined` if the node has no log yet.
 */
export function tearWalTail(directories: NodeDirectories, prng: Prng): string | undefined {
  const newest = listSyncedSegments(directories)[0];
  if (newest === undefined) return undefined;
  const file = openSync(newest.fullPath, 'r+');
  try {
    const from = newest.syncedBytes;
    const most = newest.writtenBytes + prng.integer(0, inFlightWriteBytes);
    const to = Math.min(most, fstatSync(file).size);
    if (to <= from) return undefined;
    const mode = prng.pick(['lost', 'partly lost', 'partly garbage', 'garbage'] as const);
    const bytes = Buffer.alloc(to - from);
    readSync(file, bytes, 0, bytes.length, from);
    for (let at = 0; at < bytes.length;) {
      // Work in disk sectors, but keep the synced part of the first one.
      const end = Math.min(bytes.length, at + sectorBytes - ((from + at) % sectorBytes));
      const whole = mode === 'lost' || mode === 'garbage';
      if (whole || prng.chance(0.5)) {
        if (mode.includes('lost')) bytes.fill(0, at, end);
        else bytes.set(prng.bytes(end - at), at);
      }
      at = end;
    }
    writeSync(file, bytes, 0, bytes.length, from);
    const unsynced = newest.writtenBytes - from;
    return `${newest.relativePath}: bytes ${from} to ${to} ${mode}, of which ${unsynced} were written but not yet synced`;
  } finally {
    closeSync(file);
  }
}

/**
 * Flips a bit in the synced part of a segment, or truncates the file before its synced end. Returns a
 * description, or `undefined` if the log is too short for detectable corruption.
 */
export function corruptLog(directories: NodeDirectories, prng: Prng): string | undefined {
  const segments = listSyncedSegments(directories).filter(({ syncedBytes }) => syncedBytes > 4 * segmentHeaderBytes);
  if (segments.length === 0) return undefined;
  const segment = prng.pick(segments);
  // Stay in the first half: recovery distinguishes corruption from the end of the log by a valid batch after
  // it.
  const at = prng.integer(
    segmentHeaderBytes,
    segmentHeaderBytes + Math.floor((segment.syncedBytes - segmentHeaderBytes) / 2),
  );
  const synced = `synced up to ${segment.syncedBytes}`;
  if (prng.chance(0.3)) {
    truncateSync(segment.fullPath, at);
    return `${segment.relativePath}: truncated at ${at}, ${synced}`;
  }
  return `${segment.relativePath}: ${flipBit(segment.fullPath, at, prng)}, ${synced}`;
}

/**
 * Flips a bit in a LevelDB table. Returns a description, or `undefined` if there is no table. The node
 * detects it only if it reads that block.
 */
export function corruptTable({ dataDirectory }: NodeDirectories, prng: Prng): string | undefined {
  const store = readCurrentDirectories(dataDirectory).store;
  const directory = join(dataDirectory, store);
  const names = existsSync(directory) ? readdirSync(directory, { encoding: 'utf8', recursive: true }) : [];
  const tables = names.filter((name) => /\.(ldb|sst)$/.test(name)).map((name) => `${store}/${name}`);
  if (tables.length === 0) return undefined;
  const path = prng.pick(tables.sort());
  const fullPath = join(dataDirectory, path);
  const size = statSync(fullPath).size;
  return size === 0 ? undefined : `${path}: ${flipBit(fullPath, prng.integer(0, size - 1), prng)}`;
}

function flipBit(path: string, at: number, prng: Prng): string {
  const file = openSync(path, 'r+');
  try {
    const byte = Buffer.alloc(1);
    readSync(file, byte, 0, 1, at);
    const bit = prng.integer(0, 7);
    byte[0] = (byte[0] ?? 0) ^ (1 << bit);
    writeSync(file, byte, 0, 1, at);
    return `bit ${bit} of byte ${at} flipped`;
  } finally {
    closeSync(file);
  }
}

/** Turns the simulated full disk on or off. It affects the node's log and new files. */
export function setDiskFull({ syncLogDirectory: chaosDirectory }: NodeDirectories, full: boolean): void {
  setMarkerFile(join(chaosDirectory, fullDiskMarker), full);
}

/** Blocks or unblocks the node's WAL syncs, so that a kill finds unsynced writes. */
export function setSyncsBlocked({ syncLogDirectory: chaosDirectory }: NodeDirectories, hold: boolean): void {
  setMarkerFile(join(chaosDirectory, blockSyncsMarker), hold);
}

function setMarkerFile(path: string, present: boolean): void {
  if (present) writeFileSync(path, '');
  else rmSync(path, { force: true });
}

/** The non-empty segments, most recently written first. */
function listSyncedSegments({ dataDirectory, syncLogDirectory: chaosDirectory }: NodeDirectories): SyncedSegment[] {
  const found: SyncedSegment[] = [];
  const { log } = readCurrentDirectories(dataDirectory);
  if (!existsSync(join(dataDirectory, log))) return found;
  for (const name of readdirSync(join(dataDirectory, log))) {
    const relativePath = `${log}/${name}`;
    const notePath = join(chaosDirectory, syncOffsetsName(relativePath));
    if (!name.endsWith('.wal') || !existsSync(notePath)) continue;
    const note = readFileSync(notePath);
    if (note.length !== syncOffsetsBytes) continue;
    const syncedBytes = Number(note.readBigUInt64LE(0));
    const writtenBytes = Number(note.readBigUInt64LE(8));
    if (syncedBytes <= segmentHeaderBytes) continue;
    const fullPath = join(dataDirectory, relativePath);
    found.push({ relativePath, fullPath, syncedBytes, writtenBytes, changedAtMs: statSync(notePath).mtimeMs });
  }
  return found.sort((a, b) => b.changedAtMs - a.changedAtMs);
}

/**
 * The log and store directories in use, as `storage/data-dir/current.ts` records them. Any others await
 * deletion and are never read.
 */
function readCurrentDirectories(dataDirectory: string): { readonly log: string; readonly store: string } {
  const path = join(dataDirectory, 'current.json');
  if (!existsSync(path)) return { log: 'wal', store: 'db' };
  const { log, store } = JSON.parse(readFileSync(path, 'utf8')) as { log?: unknown; store?: unknown };
  return { log: typeof log === 'string' ? log : 'wal', store: typeof store === 'string' ? store : 'db' };
}
