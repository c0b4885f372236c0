// Hashes passwords on a worker thread with a low CPU priority. A burst of logins keeps one core busy, and at the
// normal priority, requests would wait for that core. The thread pool cannot be used, because it syncs the log.

import { Worker } from 'node:worker_threads';
import type { ByteString } from '../../base/bytes.js';
import { hashPassword } from '../../certificates/passwords.js';
import type { HashRequest, HashResponse } from './hash-worker.js';
import type { PasswordHasher } from './password-hashers.js';

type Report = (event: { readonly kind: 'passwordWorkerFailed'; readonly error: string }) => void;

/** A single login is hashed on the thread pool, so that it waits neither for a worker nor for idle CPU time. */
export function createPasswordHasher(report: Report): PasswordHasher {
  const lowPriority = new LowPriorityHasher(report);
  const hash = async (password: Uint8Array, salt: Uint8Array, isBurst: boolean): Promise<ByteString> =>
    (isBurst ? await lowPriority.hash(password, salt) : undefined) ?? hashPassword(password, salt);
  return (password, salt, done, isBurst) => {
    hash(password, salt, isBurst).then(done, () => done(undefined));
  };
}

class LowPriorityHasher {
  /** On other systems, a thread cannot lower its priority without lowering that of the process. */
  private isAvailable = process.platform === 'linux';
  private worker: Worker | undefined;
  private resolvePendingHash: ((hash: ByteString | undefined) => void) | undefined;
  private lastHashId = 0;
  private readonly report: Report;

  constructor(report: Report) {
    this.report = report;
  }

  /** Resolves with `undefined` if the worker is busy, cannot run, or exits first. */
  hash(password: Uint8Array, salt: Uint8Array): Promise<ByteString | undefined> {
    const worker =
      this.isAvailable && this.resolvePendingHash === undefined ? (this.worker ??= this.startWorker()) : undefined;
    if (worker === undefined) return Promise.resolve(undefined);
    // Posting a view would copy its whole buffer, which holds other requests.
    worker.postMessage({
      hashId: ++this.lastHashId,
      password: new Uint8Array(password),
      salt: new Uint8Array(salt),
    } satisfies HashRequest);
    worker.ref();
    return new Promise((resolvePendingHash) => (this.resolvePendingHash = resolvePendingHash));
  }

  private startWorker(): Worker | undefined {
    try {
      return new Worker(new URL('./hash-worker.js', import.meta.url))
        .on('message', (message: Partial<HashResponse> | null | undefined) => {
          // Node's watch mode and preloaded modules post messages of their own (nodejs/node#65044).
          if (message?.hashId === this.lastHashId) this.settlePendingHash(message.hash);
        })
        .on('error', (error) => this.disable(error))
        .on('exit', () => {
          this.worker = undefined;
          this.settlePendingHash(undefined);
        });
    } catch (error) {
      // Node's permission model can forbid workers.
      this.disable(error);
      return undefined;
    }
  }

  private disable(error: unknown): void {
    this.isAvailable = false;
    this.report({ kind: 'passwordWorkerFailed', error: String(error) });
  }

  private settlePendingHash(hash: ByteString | undefined): void {
    this.worker?.unref();
    this.resolvePendingHash?.(hash);
    this.resolvePendingHash = undefined;
  }
}
