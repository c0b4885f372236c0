// The cluster's sessions are limited, and no client can take them all.

import { describe, expect, test } from 'vitest';
import { kvLimits } from '../../../src/kv/commands.js';
import { sessionsPerConnectionMax, SessionLimiter } from '../../../src/server/api/session-limiter.js';
import type { ClientCommand } from '../../../src/kv/commands.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { command, put } from '../../kv/helpers.js';
import { FakeCaller } from './websocket-world.js';
import { HeavyWorld } from './heavy-world.js';

function world() {
  const time = new VirtualTime();
  const openings = new SessionLimiter({ clock: time.clock, sessionsPerAddressPercent: 25 });
  let drawn = 0;
  const open = (tries: number, caller: FakeCaller): number => {
    let opened = 0;
    for (let count = 0; count < tries; count++) {
      try {
        openings.admitSession(caller, `session ${++drawn}`);
        opened++;
      } catch (error) {
        expect(error).toMatchObject({ code: 'OVERLOADED' });
      }
    }
    return opened;
  };
  const callerOf = (address: string): FakeCaller => Object.assign(new FakeCaller(), { address });
  return { time, open, callerOf };
}

describe('sessions', () => {
  test('are limited per connection, and the limit resets after the session TTL', () => {
    const { time, open, callerOf } = world();
    const caller = callerOf('');
    expect(open(9_999, caller)).toBe(sessionsPerConnectionMax);
    expect(open(1, callerOf(''))).toBe(1);
    time.run(kvLimits.sessionTtlMs);
    expect(open(9_999, caller)).toBe(sessionsPerConnectionMax);
  });

  test('are limited per address, without affecting other addresses', () => {
    const { open, callerOf } = world();
    const fromOne = Array.from({ length: 1_000 }, () => open(16, callerOf('10.0.0.1')));
    expect(fromOne.reduce((sum, opened) => sum + opened, 0)).toBe(kvLimits.sessionsMax / 4);
    expect(open(1, callerOf('10.0.0.2'))).toBe(1);
    // This machine is exempt, so a benchmark or a local proxy can have thousands of clients.
    expect(Array.from({ length: 5_000 }, () => open(1, callerOf(''))).every((opened) => opened === 1)).toBe(true);
  });

  test('are counted when writes arrive, but not for writes of an open session', () => {
    const node = new HeavyWorld();
    const caller = new FakeCaller();
    let requestId = 0;
    const write = (sequence: number, session = 0): void => {
      const plain = command(put('k', 'v'), sequence) as ClientCommand;
      const sessionId = String(session).padStart(16);
      const bytes = encodeCommand({ ...plain, session: { ...plain.session, sessionId } });
      node.requests.receive(caller, {
        kind: 'write',
        requestId: ++requestId,
        timeoutMs: 1_000,
        command: bytes,
      });
    };
    for (let count = 0; count < 1_000; count++) write(2);
    expect(caller.responses).toEqual([]);
    // Retries are not counted either.
    for (let count = 0; count < 1_000; count++) write(1);
    expect(caller.responses).toEqual([]);
    for (let session = 1; session <= sessionsPerConnectionMax; session++) write(1, session);
    expect(caller.responses).toMatchObject([{ kind: 'error', requestId, code: 'OVERLOADED', outcome: 'none' }]);
  });
});
