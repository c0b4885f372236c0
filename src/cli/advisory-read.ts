// Runs a read that only improves a command's message. Such a read never fails the command, delays it by at most a
// second, and is not sent if access control would refuse it.

import { escapeControls } from '../base/escapes.js';
import { hasReadRights, type ReadRights } from '../client/access/read-rights.js';
import { KvorumError, type Kvorum } from '../client/index.js';
import { printMessage } from './terminal/output.js';

const advisoryReadMsMax = 1_000;

export interface AdvisoryRead<T> {
  /** Completes "skipped …" in the message of a read that has failed or is late, as in `the check for lost roles`. */
  readonly subject: string;
  /** Ends that message. */
  readonly advice?: string | undefined;
  /** The rights that the read needs beyond those that the command has already used. */
  readonly needs?: ReadRights | undefined;
  /** Set if a caller without these rights would not miss the result, and so gets no message. */
  readonly isQuietWithoutRights?: boolean | undefined;
  /** Replaces the limit of a second, for a command whose purpose is to show the result. */
  readonly timeoutMs?: number | undefined;
  /** `signal` aborts at the limit, which is `timeoutMs` away. A read that ignores it is abandoned. */
  readonly read: (options: { readonly signal: AbortSignal; readonly timeoutMs: number }) => Promise<T>;
}

/** Returns the result of the read. If there is none, it prints why, and returns `undefined`. */
export async function tryAdvisoryRead<T>(
  { access, clock }: Pick<Kvorum, 'access' | 'clock'>,
  { subject, advice, needs, isQuietWithoutRights = false, timeoutMs = advisoryReadMsMax, read }: AdvisoryRead<T>,
): Promise<T | undefined> {
  const controller = new AbortController();
  const { signal } = controller;
  const deadlineMs = clock.nowMs() + timeoutMs;
  const readIfAllowed = async (): Promise<T | undefined> => {
    if (needs === undefined || (await hasReadRights(access, needs, { signal, timeoutMs }).catch(asMissingRights)))
      return read({ signal, timeoutMs: Math.max(1, Math.ceil(deadlineMs - clock.nowMs())) });
    if (isQuietWithoutRights) return undefined;
    throw new Error(needs === 'root' ? 'it needs the role root' : 'it needs the right to read more keys');
  };
  const failAtDeadline = async (): Promise<never> => {
    await clock.sleep(timeoutMs, { signal });
    throw new Error(`it took more than ${timeoutMs} ms`);
  };
  try {
    return await Promise.race([failAtDeadline(), readIfAllowed()]);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    printMessage(escapeControls(`skipped ${subject} (${reason})${advice === undefined ? '' : `; ${advice}`}`));
    return undefined;
  } finally {
    controller.abort();
  }
}

/**
 * Starts a read beside the command's own requests, so that it also completes on a slow link. The returned function is
 * `tryAdvisoryRead` for its result: the second begins with that call. Without the call, the read ends with its client.
 */
export function startAdvisoryRead<T>(
  client: Pick<Kvorum, 'access' | 'clock'>,
  description: Pick<AdvisoryRead<T>, 'subject' | 'advice'>,
  read: (signal: AbortSignal) => Promise<T>,
): () => Promise<T | undefined> {
  const controller = new AbortController();
  const result = read(controller.signal);
  result.catch(() => undefined);
  return () => tryAdvisoryRead(client, { ...description, read: () => result }).finally(() => controller.abort());
}

/** A caller that is no user may not even ask for its rights. */
function asMissingRights(error: unknown): false {
  if (KvorumError.is(error, 'DENIED')) return false;
  throw error;
}
