// Verifies a backup stream while the application reads it. The last bytes are withheld until the whole backup is
// known to be restorable, so an invalid backup fails the loop and leaves a file that is visibly truncated.

import { BackupVerifier } from '../../backup/verifier.js';
import type { BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import { defineInspectFields } from '../calls/printable.js';
import { doneResult } from '../watch/pending-reads.js';
import type { Backup } from './types.js';

export class VerifiedBackup implements Backup {
  readonly #source: Backup;
  readonly #verifier = new BackupVerifier();
  /** Settles after all calls so far. Calls of the verifier must not overlap. */
  #lastCallDone: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(source: Backup) {
    this.#source = source;
  }

  get header(): BackupHeader {
    return this.#source.header;
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const result = this.#lastCallDone.then(() => this.#read());
    this.#lastCallDone = result.catch(() => undefined);
    return result;
  }

  async return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.close();
    await this.#lastCallDone;
    return doneResult;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#source.close();
    this.#lastCallDone = this.#lastCallDone.then(() => this.#verifier.close());
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async #read(): Promise<IteratorResult<Uint8Array, undefined>> {
    try {
      const result = await this.#source.next();
      if (result.done === true) this.#end();
      else await this.#verifier.push(result.value);
      return result;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  #end(): void {
    if (this.#isClosed) return;
    try {
      this.#verifier.end();
    } catch (cause) {
      // The source reports every other early end itself.
      const message = 'the client was closed before the backup ended; discard the partial data';
      throw new KvorumError('CLOSED', message, { cause });
    }
    this.close();
  }

  static {
    defineInspectFields(this.prototype, 'Backup', ({ header }) => ({ header }));
  }
}

rejectExtraArguments(VerifiedBackup.prototype, {}, { close: 0 });
