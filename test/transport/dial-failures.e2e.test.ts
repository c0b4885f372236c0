// What the transport reports about a peer that it cannot dial.

import dns, { type LookupAddress } from 'node:dns';
import { afterEach, expect, test, vi } from 'vitest';
import type { TransportEvent } from '../../src/transport/events.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { startNode, stopAll } from './harness.js';

afterEach(async () => {
  vi.restoreAllMocks();
  await stopAll();
});

/** Dials a name that resolves to `addresses`, or never, and returns the events of several failed attempts. */
async function eventsOfDialing(host: string, addresses: LookupAddress[] | undefined): Promise<TransportEvent[]> {
  const events: TransportEvent[] = [];
  const limits = { redialMsMax: 20, dialTimeoutMs: addresses === undefined ? 20 : 60_000 };
  const { network, handler } = await startNode({ limits, report: (event) => events.push(event) });
  const [port] = await freePorts(1);
  const lookup = (_host: string, _options: unknown, done: (error: null, found: LookupAddress[]) => void) =>
    addresses && done(null, addresses);
  vi.spyOn(dns, 'lookup').mockImplementation(lookup as never);
  network.dial('n2', `${host}:${port}`);
  await until(() => events.length > 0, 'a report');
  const attemptCount = handler.unreachable.length;
  await until(() => handler.unreachable.length > attemptCount + 2, 'further attempts');
  return events;
}

test('an outage is reported once, with the reason for each address of a dual-stack name', async () => {
  const events = await eventsOfDialing('dual-stack.test', [
    { address: '127.0.0.1', family: 4 },
    { address: '::1', family: 6 },
  ]);
  const reason = expect.stringMatching(/^connect E\w+ 127\.0\.0\.1:\d+, connect E\w+ ::1:\d+/) as string;
  expect(events).toMatchObject([{ kind: 'peerUnreachable', peerId: 'n2', reason }]);
});

test('the reason names a look-up that hangs', async () => {
  expect(await eventsOfDialing('hanging.test', undefined)).toMatchObject([
    { kind: 'peerUnreachable', reason: 'the DNS look-up of hanging.test is still pending' },
  ]);
});
