// Checks that the listen address is safe to expose, and waits at startup for its host name to resolve.

import type { EventReporter } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { splitAddress } from './config/address.js';
import type { NodeEvent } from './events.js';

/** The retry interval and, below, the total wait for the listen host name to resolve. */
const dnsRetryMs = 500;
const dnsWaitMsMax = 60_000;
const unresolvedCodes: ReadonlySet<string> = new Set(['ENOTFOUND', 'EAI_AGAIN']);

/**
 * A host name assigned by an orchestrator, such as a container's, may resolve only after the node has
 * started. Retries for up to `dnsWaitMsMax`, then rejects with the network's error.
 */
export async function listenWhenResolvable(
  tryToListen: () => Promise<unknown>,
  listen: string,
  report: EventReporter<NodeEvent>,
  pause: () => Promise<void> = () => new Promise((resolve) => setTimeout(resolve, dnsRetryMs)),
): Promise<void> {
  for (let waitedMs = 0; ; waitedMs += dnsRetryMs) {
    try {
      await tryToListen();
      return;
    } catch (error) {
      const errno = KvorumError.is(error) ? String(error.details['errno']) : '';
      if (!unresolvedCodes.has(errno) || waitedMs >= dnsWaitMsMax) throw error;
      report({ kind: 'ownNameUnknown', listen, error: (error as Error).message });
    }
    await pause();
  }
}

/** Whether the address is reachable only from this machine. */
export function isLoopback(address: string): boolean {
  const { host } = splitAddress(address);
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}

/** Throws `CONFIG` for a non-loopback address without TLS, unless `isInsecure` is set. */
export function checkInsecureListen(listen: string, hasTls: boolean, isInsecure: boolean): void {
  if (hasTls || isInsecure || isLoopback(listen)) return;
  throw new KvorumError(
    'CONFIG',
    `${listen} can be reached from other machines, and without TLS anyone who reaches it has full access: set up certificates (docs/operations/tls.md), or pass --insecure`,
  );
}
