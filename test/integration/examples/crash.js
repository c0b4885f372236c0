// Preloaded into an example to hold it at the point where the test kills it: the first request that contains a marker.
// CRASH_POINT is a `CrashPoint` of rig.ts, as JSON.

import { writeSync } from 'node:fs';
import { Socket } from 'node:net';

const { to, marker, request } = JSON.parse(process.env.CRASH_POINT);
const report = () => writeSync(2, 'reached the crash point\n');

/** Blocks the process, so that it never reads the response. */
function freeze() {
  report();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600_000);
  process.exit(1);
}

const nodePorts = process.env.KVORUM_ENDPOINTS.split(',').map((address) => Number(address.split(':').at(-1)));
const original = Socket.prototype.write;
const lostConnections = new Set();

// On a direct loopback connection, the client's frames have a zero mask, so the marker is readable.
Socket.prototype.write = function (data, ...rest) {
  if (to === 'kvorum' && !nodePorts.includes(this.remotePort)) return original.call(this, data, ...rest);
  // The kvorum client could retry on another connection, so it loses all of them.
  if (lostConnections.has(this) || (lostConnections.size > 0 && to === 'kvorum')) return true;
  if (!Buffer.from(data).includes(marker)) return original.call(this, data, ...rest);
  if (request === 'delivered') return original.call(this, data, freeze);
  // The process runs on, so that a bridge which does not wait for the response records its progress too early.
  lostConnections.add(this);
  report();
  return true;
};
