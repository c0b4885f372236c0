// Opens a TCP connection to a member whose accept queue is full. The kernel drops most SYNs then, and TCP repeats one only
// after a second, so a single connection would wait as long as each of the thousands of clients that dial.

import { connect, type LookupFunction, type Socket } from 'node:net';
import { lookupHost } from '../base/host-lookup.js';

const connectIntervalMs = 20;
/** Besides the first, which stays open for a distant member. Each takes a file descriptor. */
export const extraSocketsMax = 7;

export class ConnectRace {
  private readonly sockets: Socket[] = [];
  private readonly timer: NodeJS.Timeout;
  private lookupResult: Parameters<Parameters<LookupFunction>[2]> | undefined;

  /** Calls `onEnd` once, with the first socket that connects or the first error, unless it is cancelled. */
  constructor(address: string, onEnd: (result: Socket | Error) => void) {
    const colon = address.lastIndexOf(':');
    const [host, port] = [address.slice(0, colon).replace(/^\[|\]$/g, ''), Number(address.slice(colon + 1))];
    const addSocket = (): void => {
      if (this.sockets.length > extraSocketsMax) this.sockets.splice(1, 1)[0]?.destroy();
      const socket = connect({ host: host.toLowerCase(), port, lookup: this.lookup });
      const end = (result: Socket | Error): void => {
        if (!this.sockets.includes(socket)) return;
        this.sockets.splice(this.sockets.indexOf(socket), 1);
        this.cancel();
        onEnd(result);
      };
      this.sockets.push(socket.on('error', end).once('connect', () => end(socket)));
    };
    addSocket();
    this.timer = setInterval(addSocket, connectIntervalMs);
  }

  cancel(): void {
    clearInterval(this.timer);
    for (const socket of this.sockets.splice(0)) socket.destroy();
  }

  /** All sockets share one DNS look-up. */
  private readonly lookup: LookupFunction = (host, options, callback) => {
    const { lookupResult } = this;
    if (lookupResult === undefined) lookupHost(host, options, (...result) => callback(...(this.lookupResult = result)));
    else queueMicrotask(() => callback(...lookupResult));
  };
}
