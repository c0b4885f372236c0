// Reads an online backup inside the node's own process, as an async iterable.

import { KvorumError } from '../../base/errors.js';
import { encodeBackupRequest } from '../../wire/clients/backups.js';
import type { StreamSink, StreamSource } from '../api/streams.js';
import type { Backups } from './backups.js';

/**
 * Yields the bytes of a backup file. The view of the store is released as soon as `signal` fires or the
 * backup fails, even if the consumer is blocked and never asks for the next chunk.
 */
export async function* readLocalBackup(
  backups: Pick<Backups, 'openOrWait'>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  signal.throwIfAborted();
  let source: StreamSource | undefined;
  let failure: Error | undefined;
  let wake = (): void => undefined;
  const close = (error?: Error): void => {
    failure ??= error;
    source?.close();
    source = undefined;
    wake();
  };
  const out: StreamSink = {
    wake: () => wake(),
    end: (code, message) => close(code === 'OK' ? undefined : new KvorumError(code, message)),
  };
  const abort = (): void => close(signal.reason as Error);
  source = backups.openOrWait(encodeBackupRequest({ currentOnly: false }), out);
  signal.addEventListener('abort', abort);
  try {
    while (source !== undefined && failure === undefined) {
      const woken = new Promise<void>((resolve) => (wake = resolve));
      const chunk = source.next();
      if (chunk === undefined) await woken;
      else yield chunk;
    }
    if (failure !== undefined) throw failure;
  } finally {
    signal.removeEventListener('abort', abort);
    close();
  }
}
