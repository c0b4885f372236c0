// Binds a server to its address and reports its later errors, which would crash the process if unhandled.

import { isIP, type AddressInfo, type Server } from 'node:net';
import type { EventReporter } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { acceptPriority } from './accept-priority.js';
import type { TransportEvent } from './events.js';

/** With Node's default of 511, part of a fleet that connects at once would wait for TCP to retry. */
export const listenBacklog = 4_096;
/** Even a slow node accepts this many connections long before their clients give up. */
const stormBacklog = 64;

export interface BindOptions {
  readonly host: string;
  /** The port to bind. 0 means any free port. */
  readonly port: number;
  readonly report: EventReporter<TransportEvent>;
}

/** Rejects with `CONFIG`, naming the address and a remedy, if it cannot be bound. */
export function listenOn(server: Server, { host, port, report }: BindOptions): Promise<{ port: number }> {
  return new Promise((resolve, reject) => {
    const onError = (error: NodeJS.ErrnoException): void => reject(listenError(host, port, error));
    server.once('error', onError);
    server.listen({ host, port, backlog: listenBacklog }, () => {
      server.off('error', onError);
      server.on('error', ({ message }) => report({ kind: 'httpServerFailed', error: message }));
      server.on('connection', () => acceptPriority.onAccepted());
      const bound = server.address() as AddressInfo;
      if (isUnexpectedLoopback(host, bound.address))
        report({ kind: 'listensOnLoopback', host, address: bound.address, port: bound.port });
      resolve({ port: bound.port });
    });
  });
}

/**
 * Shortens the kernel's accept queue for a reconnect storm, or restores it. Queued connections stay. Node has no public
 * way to repeat listen(2), so this does nothing on a runtime without the handle, or after the server has closed.
 */
export function resizeAcceptQueue(server: Server, isStorm: boolean): void {
  const { _handle: handle } = server as { _handle?: { listen?: (backlog: number) => number } | null };
  handle?.listen?.(isStorm ? stormBacklog : listenBacklog);
}

/** Debian and Ubuntu map a machine's own name to 127.0.1.1 in /etc/hosts. */
function isUnexpectedLoopback(host: string, boundAddress: string): boolean {
  const isChosen = isIP(host) !== 0 || /(^|\.)localhost\.?$/i.test(host);
  return !isChosen && /^(::1$|(::ffff:)?127\.)/.test(boundAddress);
}

function listenError(host: string, port: number, error: NodeJS.ErrnoException): KvorumError {
  const message = `cannot listen on ${host}:${port}: ${describeBindError(error)}`;
  return new KvorumError('CONFIG', message, { cause: error, details: { host, port, errno: error.code } });
}

function describeBindError(error: NodeJS.ErrnoException): string {
  switch (error.code ?? '') {
    case 'EADDRINUSE':
      return 'the address is in use; stop the process that uses it or give the node another port';
    case 'EADDRNOTAVAIL':
      return 'this machine has no such address; use one of its own addresses';
    case 'EACCES':
      return 'permission denied; give the node a port above 1023';
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return 'the host name is not known here; check its spelling or give an IP address';
    default:
      return error.message;
  }
}
