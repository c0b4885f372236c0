// The header of a backup. It is a JSON object, so that people and other programs can read it. Later versions
// may add fields, but existing fields never change their meaning.

import { asBuffer } from '../base/bytes.js';
import type { SavedState } from '../kv/backup/state.js';
import { longTtlFormatVersion } from './frames.js';

/** The origin of a backup and the state that it captures. */
export interface BackupHeader extends SavedState {
  readonly clusterId: string;
  /** Ids of the clusters that this one was restored from, newest last. */
  readonly earlierIds: readonly string[];
  /** The name in the cluster's certificates; `null` if it has none. */
  readonly clusterName: string | null;
  /** The node whose store was read. */
  readonly nodeId: string;
  /**
   * `member`: taken from a running member, so everything in it was committed. `folder`: taken from the data
   * directory of a stopped node, including the tail of its log; entries after `commitIndex` may never have
   * been committed.
   */
  readonly source: 'member' | 'folder';
  /** The commit index known to the node; at most `index`. */
  readonly commitIndex: number;
  /** History was omitted: the backup holds each key as of `revision`. */
  readonly currentOnly: boolean;
  /** When the store was read, in Unix milliseconds by that machine's clock. */
  readonly savedMs: number;
  /**
   * When the backup was requested, by the same clock. It holds every write that was acknowledged before then. Absent in
   * backups from a data directory, and in those of releases before 0.4.0.
   */
  readonly historyEndMs?: number;
  /** Present only if the backup was salvaged from a corrupt data directory and may be incomplete. */
  readonly salvage?: SalvageSummary;
}

/** What a salvaged backup lacks. */
export interface SalvageSummary {
  /** Descriptions of the losses. */
  readonly lost: readonly string[];
  /** The number of keys that were reported as missing or uncertain. */
  readonly affectedKeys: number;
  /** Access control is off in the backup because its state could not be salvaged. */
  readonly isAccessLost: boolean;
}

type FieldValidator = (value: unknown) => boolean;

const isCount: FieldValidator = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isNonEmptyString: FieldValidator = (value) => typeof value === 'string' && value !== '' && value.length <= 255;

function isSalvageSummary(value: unknown): boolean {
  const { lost, affectedKeys, isAccessLost } = (value ?? {}) as Record<string, unknown>;
  const isList = Array.isArray(lost) && lost.every((text) => typeof text === 'string');
  return isList && isCount(affectedKeys) && typeof isAccessLost === 'boolean';
}

const fieldValidators: Readonly<Record<keyof BackupHeader, FieldValidator>> = {
  clusterId: isNonEmptyString,
  earlierIds: (value) => Array.isArray(value) && value.length <= 16 && value.every(isNonEmptyString),
  clusterName: (value) => value === null || isNonEmptyString(value),
  nodeId: isNonEmptyString,
  source: (value) => value === 'member' || value === 'folder',
  index: isCount,
  term: isCount,
  commitIndex: isCount,
  revision: isCount,
  compactedRevision: isCount,
  currentOnly: (value) => typeof value === 'boolean',
  formatLevel: isCount,
  clusterTimeMs: isCount,
  wallTimeMs: isCount,
  historyStartMs: (value) => value === undefined || isCount(value),
  historyEndMs: (value) => value === undefined || isCount(value),
  unthinnedSinceMs: (value) => value === undefined || isCount(value),
  estimatedBytes: (value) => value === undefined || isCount(value),
  savedMs: isCount,
  contentHash: (value) => typeof value === 'string' && /^[0-9a-f]{16}$/.test(value),
  supersededBytes: isCount,
  keepsRevisions: (value) => value === undefined || typeof value === 'boolean',
  hasLargeValues: (value) => value === undefined || typeof value === 'boolean',
  accessItems: (value) => value === undefined || isCount(value),
  isAccessEnabled: (value) => value === undefined || typeof value === 'boolean',
  salvage: (value) => value === undefined || isSalvageSummary(value),
  ttlLeases: (value) => value === undefined || typeof value === 'string',
  longLeases: (value) => value === undefined || typeof value === 'string',
};

const fieldNames = Object.keys(fieldValidators) as (keyof BackupHeader)[];

/** The lowest format version that can hold the backup. */
export function requiredFormatVersion(header: BackupHeader): number {
  // An older release would ignore these leases, and drop their keys.
  if (hasLongTtlLeases(header)) return longTtlFormatVersion;
  // An older release would ignore the `salvage` field, and restore an incomplete backup as if it were
  // complete.
  if (header.salvage !== undefined) return 3;
  return header.hasLargeValues === true || header.accessItems !== undefined ? 2 : 1;
}

/** Whether a record of `longLeases` is of a TTL lease. kv/backup/ttl-leases.ts has their layout. */
function hasLongTtlLeases({ longLeases = '' }: BackupHeader): boolean {
  const [recordBytes, kindOffset] = [21, 19];
  return Buffer.from(longLeases, 'base64').some((byte, at) => at % recordBytes === kindOffset && byte === 1);
}

/** Always writes the properties in the order of `fieldValidators`. */
export function encodeHeader(header: BackupHeader): Uint8Array {
  return Buffer.from(JSON.stringify(Object.fromEntries(fieldNames.map((name) => [name, header[name]]))));
}

/** Returns the header, or a description of the problem. */
export function decodeHeader(bytes: Uint8Array): BackupHeader | string {
  let parsed: unknown;
  try {
    parsed = JSON.parse(asBuffer(bytes).toString('utf8'));
  } catch {
    return 'its header is not JSON';
  }
  if (typeof parsed !== 'object' || parsed === null) return 'its header is not an object';
  const header = parsed as Readonly<Record<string, unknown>>;
  const invalid = fieldNames.find((name) => !fieldValidators[name](header[name]));
  if (invalid !== undefined) return `its header has no valid "${invalid}"`;
  const present = fieldNames.filter((name) => header[name] !== undefined);
  const known = Object.fromEntries(present.map((name) => [name, header[name]])) as unknown as BackupHeader;
  return known.compactedRevision > known.revision ? 'its header has a compactedRevision above its revision' : known;
}
