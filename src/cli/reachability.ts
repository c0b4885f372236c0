// Checks whether anything listens at an address, as seen from this machine.

import { connect } from 'node:net';
import { lookupHost } from '../base/host-lookup.js';
import { splitAddress } from '../server/config/address.js';

/** Opens a TCP connection and closes it without sending anything. */
export function acceptsConnections(address: string, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    const socket = connect({ ...splitAddress(address), lookup: lookupHost, timeout: timeoutMs }, () => end(true));
    socket.on('timeout', () => end(false)).on('error', () => end(false));
  });
}
