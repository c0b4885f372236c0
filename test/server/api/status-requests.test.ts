// Status requests: the status is computed once per tick, and each caller's pending requests are limited.

import { describe, expect, test } from 'vitest';
import { StatusRequests } from '../../../src/server/api/status-requests.js';
import type { LocalStatus, NodeHealth } from '../../../src/wire/clients/status.js';
import { FakeCaller } from './websocket-world.js';

function world() {
  let made = 0;
  let woken = 0;
  const statuses = new StatusRequests({
    status: () => ({ pid: ++made }) as LocalStatus,
    health: () => ({ failuresTolerated: 1 }) as NodeHealth,
    placement: () => ({ priority: 3, roundTrips: [] }),
    scheduleFlush: () => woken++,
  });
  return { statuses, made: () => made, woken: () => woken };
}

const kinds = ({ responses }: FakeCaller): string[] => responses.map(({ kind }) => kind);

describe('the status', () => {
  test('carries the placement only if the request asks for it', () => {
    const { statuses } = world();
    const caller = new FakeCaller();
    statuses.submit(caller, 1, { wantsPlacement: true });
    statuses.submit(caller, 2);
    statuses.flush();
    expect(caller.responses.map((response) => 'placement' in response)).toEqual([true, false]);
  });

  test('carries the list of warnings only if the request asks for it', () => {
    const { statuses } = world();
    const caller = new FakeCaller();
    statuses.submit(caller, 1, { wantsPlacement: true, wantsWarnings: true });
    statuses.submit(caller, 2, { wantsPlacement: true });
    statuses.flush();
    expect(caller.responses.map((response) => 'warnings' in response)).toEqual([true, false]);
  });

  test('is computed once for all requests of a tick', () => {
    const { statuses, made } = world();
    const callers = Array.from({ length: 10 }, () => new FakeCaller());
    callers.forEach((caller, id) => statuses.submit(caller, id));
    expect(made()).toBe(0);
    statuses.flush();
    expect(made()).toBe(1);
    callers.forEach((caller, requestId) =>
      expect(caller.responses).toEqual([
        { kind: 'status', requestId, status: { pid: 1 }, health: { failuresTolerated: 1 } },
      ]),
    );
  });

  test('is rejected beyond a few pending requests, with the limit, and served again afterwards', () => {
    const { statuses, made } = world();
    const [greedy, modest] = [new FakeCaller(), new FakeCaller()];
    for (let id = 0; id < 24_000; id++) statuses.submit(greedy, id);
    statuses.submit(modest, 1);
    expect(greedy.responses.length).toBe(24_000 - 16);
    expect(greedy.responses[0]).toMatchObject({ kind: 'error', requestId: 16, code: 'OVERLOADED' });
    expect(greedy.responses[0]?.kind === 'error' && greedy.responses[0].message).toMatch(
      /has 16 pending status requests/,
    );
    statuses.flush();
    expect(made()).toBe(1);
    expect(kinds(greedy).filter((kind) => kind === 'status').length).toBe(16);
    expect(kinds(modest)).toEqual(['status']);
    statuses.submit(greedy, 30_000);
    statuses.flush();
    expect(greedy.responses.at(-1)).toMatchObject({ kind: 'status', requestId: 30_000 });
  });

  test('is sent to a bounded number of callers per tick, and to the rest in the next', () => {
    const { statuses, made, woken } = world();
    const callers = Array.from({ length: 50 }, () => new FakeCaller());
    callers.forEach((caller) => statuses.submit(caller, 1));
    statuses.flush();
    expect(callers.filter(({ responses }) => responses.length > 0).length).toBe(32);
    expect(woken()).toBe(2);
    statuses.flush();
    expect(callers.every(({ responses }) => responses.length === 1)).toBe(true);
    expect(made()).toBe(2);
  });

  test('is not computed for disconnected callers', () => {
    const { statuses, made } = world();
    const gone = new FakeCaller();
    statuses.submit(gone, 1);
    gone.isGone = true;
    statuses.flush();
    expect(made()).toBe(0);
  });
});
