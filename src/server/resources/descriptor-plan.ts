// Divides the process's file descriptors: first the node's essential needs, then unauthenticated connections
// and clients. The total must never exceed the limit, because a node that cannot open its log stops and drops
// its clients. It has no side effects, so tests can try every limit.

import { KvorumError } from '../../base/errors.js';
import { spareDescriptorCount } from '../../storage/disk/descriptors.js';
import { openFilesMax } from '../../storage/leveldb/store.js';
import type { OpenFileLimit } from './open-files.js';

export interface DescriptorNeeds {
  readonly openFiles: OpenFileLimit;
  /** The number of members other than this node. */
  readonly peerCount: number;
  /** The configured client limit, which the plan may lower. */
  readonly clientsMax: number;
}

export interface DescriptorPlan {
  /** Descriptors reserved for the process, its files and its peer links. */
  readonly reservedCount: number;
  readonly memberLinksMax: number;
  /** The limit on unauthenticated connections. */
  readonly unauthenticatedMax: number;
  readonly clientsMax: number;
  /** Tables that one LevelDB keeps open. */
  readonly storeFilesMax: number;
}

/** An estimate of the descriptors that Node and its libraries hold, used if they cannot be counted. */
const processDescriptors = 32;
/**
 * WAL segments (active, ready and being prepared) and their directory. Reading for each other member may need
 * one more.
 */
const logDescriptors = 8;
/**
 * Descriptors for two stores (each has two LevelDB logs, MANIFEST, LOCK, LOG and a new table, among others),
 * plus the directory lock.
 */
const storeDescriptors = 2 * 8 + 4;
/** The listener and short-lived uses: marker files, directory listings, segment removal and DNS. */
const miscDescriptorCount = 7;
/** Links per member: one in each direction, and a replacement for each. */
const linksPerMember = 4;
/** The node refuses to start if the descriptors do not allow at least these numbers of connections. */
const unauthenticatedMin = 8;
const clientsMin = 8;
/**
 * The most unauthenticated connections allowed: about as many handshakes as the process completes in a few
 * seconds.
 */
const unauthenticatedMax = 1_024;

/**
 * The limit on open tables per store when descriptors are scarce. LevelDB memory-maps a table and closes its
 * file as long as all stores of the process together have at most 1,000 tables open. This limit keeps two
 * stores and the directory lock below that number.
 */
const mappedFilesMax = 450;
/** From this descriptor limit on, tables beyond the memory-mapped ones get descriptors of their own. */
export const highDescriptorLimit = 8_192;
/** The open tables of two stores. None is memory-mapped if a store is large when it opens (`limitTableMappings`). */
const unmappedTablesMax = 2 * openFilesMax;
/** The database that holds LevelDB's mappings in that case has a log, MANIFEST, LOCK and LOG. */
const placeholderDescriptors = 4;
/** LevelDB keeps at most this share of the limit open for tables, and opens the others for each read. */
const tableFileFractionMax = 1 / 5;

/** Throws `CONFIG`, naming the required limit, if there are too few descriptors. */
export function planDescriptors({ openFiles, peerCount, clientsMax }: DescriptorNeeds): DescriptorPlan {
  const { limit, openCount = processDescriptors } = openFiles;
  const memberLinksMax = linksPerMember * peerCount;
  const hasHighLimit = limit >= highDescriptorLimit;
  const tables = hasHighLimit
    ? Math.min(unmappedTablesMax, Math.floor(limit * tableFileFractionMax)) + placeholderDescriptors
    : 0;
  const files = logDescriptors + peerCount + storeDescriptors + tables + miscDescriptorCount;
  const reservedCount = openCount + files + spareDescriptorCount + memberLinksMax;
  const least = reservedCount + unauthenticatedMin + clientsMin;
  if (limit < least) {
    throw new KvorumError(
      'CONFIG',
      `the file descriptor limit is ${limit}, but a node needs at least ${least}: start it with ulimit -n ${least} or more`,
      {
        details: { limit, least },
      },
    );
  }
  const rest = limit - reservedCount;
  const unauthenticated = Math.max(unauthenticatedMin, Math.min(unauthenticatedMax, Math.floor(rest / 4)));
  return {
    reservedCount,
    memberLinksMax,
    unauthenticatedMax: unauthenticated,
    clientsMax: Math.min(clientsMax, rest - unauthenticated),
    storeFilesMax: hasHighLimit ? openFilesMax : mappedFilesMax,
  };
}
