// The worker thread of low-priority-hasher.ts. It hashes one password per message, and exits when it is idle.

import { constants, getPriority, setPriority } from 'node:os';
import { parentPort } from 'node:worker_threads';
import type { ByteString } from '../../base/bytes.js';
import { hashPasswordSync } from '../../certificates/passwords.js';

export interface HashRequest {
  readonly hashId: number;
  readonly password: Uint8Array;
  readonly salt: Uint8Array;
}

export interface HashResponse {
  readonly hashId: number;
  readonly hash: ByteString;
}

/** The thread yields to the event loop, but still gets about a tenth of a core that it shares with it. */
const niceIncrement = 10;
const idleTimeoutMs = 5_000;

// On Linux, a priority belongs to the calling thread.
setPriority(Math.min(constants.priority.PRIORITY_LOW, getPriority() + niceIncrement));
const idleTimer = setTimeout(() => parentPort?.close(), idleTimeoutMs);
parentPort?.on('message', ({ hashId, password, salt }: HashRequest) => {
  parentPort?.postMessage({ hashId, hash: hashPasswordSync(password, salt) } satisfies HashResponse);
  idleTimer.refresh();
});
