// Holds the plan of a revert or an untrim on disk, with the values that it restores. Once the plan is complete, the
// command needs no history.

import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { KvorumError } from '../client/index.js';

export interface PlanStorage<Item> {
  /** One call must have ended before the next begins. */
  append(items: readonly Item[]): Promise<void>;
  read(): AsyncIterable<Item> | Iterable<Item>;
}

const lengthBytes = 4;

/** A sequence of blocks, each preceded by its length. */
export class PlanFile<Item> implements PlanStorage<Item> {
  readonly #file: FileHandle;
  #sizeBytes = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** The file loses its name at once, so that no values remain on the disk even after `kill -9`. */
  static async create<Item>(): Promise<PlanFile<Item>> {
    const path = join(tmpdir(), `kvorum-revert-${randomUUID()}`);
    const file = await open(path, 'ax+', 0o600).catch(throwDiskError);
    await unlink(path).catch(throwDiskError);
    return new PlanFile(file);
  }

  async append(items: readonly Item[]): Promise<void> {
    const block = serialize(items);
    const length = Buffer.alloc(lengthBytes);
    length.writeUInt32BE(block.length);
    await this.#file.appendFile(Buffer.concat([length, block])).catch(throwDiskError);
    this.#sizeBytes += lengthBytes + block.length;
  }

  async *read(): AsyncGenerator<Item, void> {
    for (let position = 0; position < this.#sizeBytes;) {
      const blockBytes = (await this.#readBytes(position, lengthBytes)).readUInt32BE();
      yield* deserialize(await this.#readBytes(position + lengthBytes, blockBytes)) as Item[];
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
