// Replays the history of every key of a backup in bounded memory. A version can be checked only against the
// previous version of its key, and a backup may have more keys than fit in memory. Each version is therefore
// reduced to a digest of fixed size and spooled in a partition that its key selects. At the end, the partitions
// are replayed one at a time.

import { uint64At, putUint64 } from '../base/bytes.js';
import { Hash64 } from '../base/hash.js';
import { isValidNextVersion, hashSavedVersion, incompleteBackupError } from '../kv/backup/integrity.js';
import type { SavedVersion } from '../kv/backup/types.js';
import type { Revision } from '../kv/commands.js';
import { ContentHash } from '../kv/state-hash.js';
import { BlockSpool, type SpoolOptions } from './block-spool.js';

export interface KeyHistoryCheckerOptions extends SpoolOptions {
  /** The most keys in memory during the replay. Default 131,072. */
  readonly keysMax?: number | undefined;
  /** Awaited after a few milliseconds of the replay. It rejects to cancel the replay. */
  readonly yieldToEventLoop?: (() => Promise<void>) | undefined;
}

/**
 * A digest: 16 bytes of the key's hash, 2 × i32 record hash, u64 revision, u64 createRevision, u64 version, u8
 * whether it is a deletion. With 128 bits, no two keys are mistaken for one.
 */
const digestBytes = 49;
const keyHashBytes = 16;
const blockBytes = 256 * digestBytes;
const partitionCount = 256;
const keysMaxDefault = 131_072;
const yieldIntervalBytes = 32 * blockBytes;

interface Partition {
  /** The numbers of its full blocks in the spool. */
  readonly blockNumbers: number[];
  partialBlock: Buffer;
  partialBlockBytes: number;
}

interface VersionDigest extends Pick<SavedVersion, 'deleted' | 'revision' | 'createRevision' | 'version'> {
  readonly hashHigh: number;
  readonly hashLow: number;
}

/** Calls must not overlap, and the instance must be closed. */
export class KeyHistoryChecker {
  private readonly options: KeyHistoryCheckerOptions;
  private readonly spool: BlockSpool;
  private readonly partitions = new Map<number, Partition>();
  private bytesSinceYield = 0;

  constructor(options: KeyHistoryCheckerOptions) {
    this.options = options;
    this.spool = new BlockSpool(blockBytes, options);
  }

  /** Takes the next versions in history order. */
  async add(versions: readonly SavedVersion[]): Promise<void> {
    for (const version of versions) {
      const partition = this.append(version);
      if (partition.partialBlockBytes < blockBytes) continue;
      partition.blockNumbers.push(await this.spool.append(partition.partialBlock));
      partition.partialBlock = Buffer.allocUnsafe(blockBytes);
      partition.partialBlockBytes = 0;
    }
  }

  /** Returns the content hash of the live keys. Rejects with `CORRUPT` if a key's history has a gap. */
  async verifyAndHashLiveKeys(compactedRevision: Revision): Promise<ContentHash> {
    const content = new ContentHash();
    for (const partition of this.partitions.values()) {
      // A slice holds the keys whose hash leaves this remainder. One with too many keys is halved.
      const slices = [{ divisor: 1, remainder: 0 }];
      for (let slice = slices.pop(); slice !== undefined; slice = slices.pop()) {
        const { divisor, remainder } = slice;
        const live = await this.replayPartitionSlice(partition, divisor, remainder, compactedRevision);
        for (const { hashHigh, hashLow } of live?.values() ?? []) content.add(hashHigh, hashLow);
        if (live !== undefined) continue;
        for (const offset of [0, divisor]) slices.push({ divisor: 2 * divisor, remainder: remainder + offset });
      }
    }
    return content;
  }

  close(): Promise<void> {
    this.partitions.clear();
    return this.spool.close();
  }

  private append(saved: SavedVersion): Partition {
    const first = new Hash64().addText(saved.key).toSignedWords();
    const second = new Hash64(0x6a09e667, 0x3c6ef372).addText(saved.key).toSignedWords();
    const index = second[1] & (partitionCount - 1);
    let partition = this.partitions.get(index);
    if (partition === undefined) {
      partition = { blockNumbers: [], partialBlock: Buffer.allocUnsafe(blockBytes), partialBlockBytes: 0 };
      this.partitions.set(index, partition);
    }
    const { partialBlock } = partition;
    let at = partition.partialBlockBytes;
    for (const description of [first, second, hashSavedVersion(saved)]) {
      at = partialBlock.writeInt32BE(description[1], partialBlock.writeInt32BE(description[0], at));
    }
    putUint64(partialBlock, saved.revision, at);
    putUint64(partialBlock, saved.createRevision, at + 8);
    putUint64(partialBlock, saved.version, at + 16);
    partialBlock[at + 24] = saved.deleted ? 1 : 0;
    partition.partialBlockBytes += digestBytes;
    return partition;
  }

  /** Returns the last digest of each live key, or `undefined` if the slice has too many keys. */
  private async replayPartitionSlice(
    { blockNumbers, partialBlock, partialBlockBytes }: Partition,
    divisor: number,
    remainder: number,
    compactedRevision: Revision,
  ): Promise<Map<string, VersionDigest> | undefined> {
    const { keysMax = keysMaxDefault, yieldToEventLoop } = this.options;
    const live = new Map<string, VersionDigest>();
    for (const number of [...blockNumbers, undefined]) {
      const block = number === undefined ? partialBlock.subarray(0, partialBlockBytes) : await this.spool.read(number);
      for (let at = 0; at < block.length; at += digestBytes) {
        if (block.readUIntBE(at, 6) % divisor !== remainder) continue;
        const key = block.toString('latin1', at, at + keyHashBytes);
        const digest = readDigest(block, at + keyHashBytes);
        checkVersionFollowsPrevious(digest, live.get(key), compactedRevision);
        if (digest.deleted) live.delete(key);
        else live.set(key, digest);
      }
      if (live.size > keysMax) return undefined;
      if ((this.bytesSinceYield += block.length) < yieldIntervalBytes) continue;
      this.bytesSinceYield = 0;
      await yieldToEventLoop?.();
    }
    return live;
  }
}

function readDigest(block: Buffer, at: number): VersionDigest {
  return {
    hashHigh: block.readInt32BE(at),
    hashLow: block.readInt32BE(at + 4),
    revision: uint64At(block, at + 8),
    createRevision: uint64At(block, at + 16),
    version: uint64At(block, at + 24),
    deleted: block[at + 32] === 1,
  };
}

function checkVersionFollowsPrevious(
  digest: VersionDigest,
  replaced: VersionDigest | undefined,
  compactedRevision: Revision,
): void {
  // A restore does not look for a live key that a creation replaces, even in compacted history.
  const createsLiveKey = replaced !== undefined && !digest.deleted && digest.version <= 1;
  if (createsLiveKey || !isValidNextVersion(digest, replaced, compactedRevision)) {
    throw incompleteBackupError(`a key that changed at revision ${digest.revision} lacks its previous version`);
  }
}
