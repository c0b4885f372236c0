// Holds the plan of a revert on disk, with the values that it restores. Once the plan is complete, the revert needs
// no history.

import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { KvorumError } from '../client/index.js';
import type { PlannedKey } from './decision.js';

export interface PlanStorage {
  append(keys: readonly PlannedKey[]): Promise<void>;
  read(): AsyncIterable<PlannedKey> | Iterable<PlannedKey>;
}

const lengthBytes = 4;

/** A sequence of blocks, each preceded by its length. */
export class PlanFile implements PlanStorage {
  readonly #file: FileHandle;
  #sizeBytes = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** The file loses its name at once, so that no values remain on the disk even after `kill -9`. */
  static async create(): Promise<PlanFile> {
    const path = join(tmpdir(), `kvorum-revert-${randomUUID()}`);
    const file = await open(path, 'ax+', 0o600).catch(throwDiskError);
    await unlink(path).catch(throwDiskError);
    return new PlanFile(file);
  }

  async append(keys: readonly PlannedKey[]): Promise<void> {
    const block = serialize(keys);
    const length = Buffer.alloc(lengthBytes);
    length.writeUInt32BE(block.length);
    await this.#file.appendFile(Buffer.concat([length, block])).catch(throwDiskError);
    this.#sizeBytes += lengthBytes + block.length;
  }

  async *read(): AsyncGenerator<PlannedKey, void> {
    for (let position = 0; position < this.#sizeBytes;) {
      const blockBytes = (await this.#readBytes(position, lengthBytes)).readUInt32BE();
      yield* deserialize(await this.#readBytes(position + lengthBytes, blockBytes)) as PlannedKey[];
      position += lengthBytes + blockBytes;
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #readBytes(position: number, length: number): Promise<Buffer> {
    const { buffer, bytesRead } = await this.#file.read(Buffer.alloc(length), 0, length, position);
    if (bytesRead < length) throw new KvorumError('DISK', `the temporary plan in ${tmpdir()} is incomplete`);
    return buffer;
  }
}

function throwDiskError(cause: Error): never {
  const message = `cannot write the plan to ${tmpdir()} (${cause.message}); nothing was changed; free some space there, or set TMPDIR`;
  throw new KvorumError('DISK', message, { cause });
}
