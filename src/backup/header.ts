// What a backup says of itself before anything else: a JSON object, so that people and other programs can
// read it. A later version may add fields; those that are here never change their meaning.

import { asBuffer } from '../base/bytes.js';
import type { SavedState } from '../kv/saved/state.js';

/** Where a backup comes from, and the state that it is of. */
export interface BackupHeader extends SavedState {
  readonly clusterId: string;
  /** Of clusters that this one was restored from, the newest last. */
  readonly earlierIds: readonly string[];
  /** As its certificates have it; `null` where it has no name. */
  readonly clusterName: string | null;
  /** Whose store was read. */
  readonly nodeId: string;
  /**
   * `member`: of a running member, and all of it was committed. `folder`: of the folder of a stopped node,
   * with the end of its log, of which entries after `commitIndex` may never have been committed.
   */
  readonly source: 'member' | 'folder';
  /** As far as the node knew; at most `index`. */
  readonly commitIndex: number;
  /** History was left out: each key is there as it was at `revision`. */
  readonly currentOnly: boolean;
  /** By the clock of that machine when its store was read, milliseconds since 1970. */
  readonly savedMs: number;
}

type Check = (value: unknown) => boolean;

const isCount: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isText: Check = (value) => typeof value === 'string' && value !== '' && value.length <= 255;

const fields: Readonly<Record<keyof BackupHeader, Check>> = {
  clusterId: isText,
  earlierIds: (value) => Array.isArray(value) && value.length <= 16 && value.every(isText),
  clusterName: (value) => value === null || isText(value),
  nodeId: isText,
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
  savedMs: isCount,
  contentHash: (value) => typeof value === 'string' && /^[0-9a-f]{16}$/.test(value),
  supersededBytes: isCount,
  keepsRevisions: (value) => value === undefined || typeof value === 'boolean',
};

const names = Object.keys(fields) as (keyof BackupHeader)[];

/** In the order of `fields`, whatever order they were given in. */
export function encodeHeader(header: BackupHeader): Uint8Array {
  return Buffer.from(JSON.stringify(Object.fromEntries(names.map((name) => [name, header[name]]))));
}

/** The header, or what is wrong with it in words. */
export function decodeHeader(bytes: Uint8Array): BackupHeader | string {
  let given: unknown;
  try {
    given = JSON.parse(asBuffer(bytes).toString('utf8'));
  } catch {
    return 'its header is not JSON';
  }
  if (typeof given !== 'object' || given === null) return 'its header is not an object';
  const header = given as Readonly<Record<string, unknown>>;
  const wrong = names.find((name) => !fields[name](header[name]));
  if (wrong !== undefined) return `its header has no valid "${wrong}"`;
  const present = names.filter((name) => header[name] !== undefined);
  const known = Object.fromEntries(present.map((name) => [name, header[name]])) as unknown as BackupHeader;
  return known.compactedRevision > known.revision ? 'its header compacts more than was written' : known;
}
