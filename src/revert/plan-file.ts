// Holds the plan of a revert or an untrim, with the values that it restores: in memory, and in a temporary file once it is
// large. When the plan is complete, the command needs no history.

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
const defaultMemoryBytesMax = 32 * 1_048_576;

/** A sequence of blocks. Each block in the file is preceded by its length. */
export class PlanFile<Item> implements PlanStorage<Item> {
  readonly #firstBlocks: Buffer[] = [];
  #memoryBytesLeft: number;
  #file: FileHandle | undefined;
  #fileBytes = 0;

  constructor(memoryBytesMax = defaultMemoryBytesMax) {
    this.#memoryBytesLeft = memoryBytesMax;
  }

  async append(items: readonly Item[]): Promise<void> {
    const block = serialize(items);
    this.#memoryBytesLeft -= block.length;
    if (this.#memoryBytesLeft >= 0) return void this.#firstBlocks.push(block);
    const length = Buffer.alloc(lengthBytes);
    length.writeUInt32BE(block.length);
    this.#file ??= await openUnnamedFile().catch(throwDiskError);
    await this.#file.appendFile(Buffer.concat([length, block])).catch(throwDiskError);
    this.#fileBytes += lengthBytes + block.length;
  }

  async *read(): AsyncGenerator<Item, void> {
    for (const block of this.#firstBlocks) yield* deserialize(block) as Item[];
    for (let position = 0; this.#file !== undefined && position < this.#fileBytes;) {
      const blockBytes = (await readBytes(this.#file, position, lengthBytes)).readUInt32BE();
      yield* deserialize(await readBytes(this.#file, position + lengthBytes, blockBytes)) as Item[];
      position += lengthBytes + blockBytes;
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }
}

/** The file loses its name at once, so that no values remain on the disk even after `kill -9`. */
async function openUnnamedFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `kvorum-revert-${randomUUID()}`);
  const file = await open(path, 'ax+', 0o600);
  await unlink(path);
  return file;
}

async function readBytes(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  if (bytesRead < length) throw new KvorumError('DISK', `the temporary plan in ${tmpdir()} is incomplete`);
  return buffer;
}

function throwDiskError(cause: Error): never {
  const message = `cannot write the plan to ${tmpdir()} (${cause.message}); nothing was changed; free some space there, or set TMPDIR`;
  throw new KvorumError('DISK', message, { cause });
}
