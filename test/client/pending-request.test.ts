// Tests every transition of a request in every state: allowed ones give the expected outcome, and all others
// fail an assertion. A write is prepared in each state, with and without an earlier copy that may still take
// effect.

import { describe, expect, test } from 'vitest';
import { AssertionError } from '../../src/base/assert.js';
import type { Outcome } from '../../src/base/errors.js';
import { abandonedError, deadlineError } from '../../src/client/engine/failures.js';
import {
  createRequest,
  type PendingRequest,
  type RequestConnection,
  type RequestOwner,
} from '../../src/client/engine/pending-request.js';
import type { EngineRequest } from '../../src/client/engine/requests.js';
import { Session } from '../../src/client/engine/session.js';
import { TimerQueue } from '../../src/client/engine/timer-queue.js';
import type { ErrorResponse } from '../../src/wire/clients/responses.js';
import { FakeWorld } from './fake-world.js';
import { getRequest, putRequest } from './harness.js';

const carrier: RequestConnection = { address: 'a:1', awaitsAbandonedWrite: false, forgetRequest: () => undefined };
const lostCause = { code: 'UNAVAILABLE', message: 'a:1: connection reset' };

function response(code: string, outcome: Outcome): ErrorResponse {
  return { kind: 'error', requestId: 1, code, message: 'scripted', outcome };
}

const requestsByKind: Readonly<Record<'write' | 'read' | 'raise', EngineRequest>> = {
  write: putRequest('k', 'v'),
  read: getRequest('k'),
  raise: { kind: 'raiseFormat', level: 2, endpoint: 'a:1' },
};

class Bench implements RequestOwner {
  readonly world = new FakeWorld();
  readonly timerQueue = new TimerQueue(this.world.env.clock, this.world.env.timers);
  readonly session = new Session('s'.repeat(16), 0, 0);
  readonly reported: string[] = [];
  readonly request: PendingRequest;

  constructor(kind: 'write' | 'read' | 'raise') {
    const requested = requestsByKind[kind];
    this.request = createRequest(this, requested, this.world.nowMs, 1_000, () => undefined);
  }

  onDeadline(): void {
    this.reported.push('deadline');
  }

  onCancel(_request: PendingRequest, cause: unknown): void {
    this.reported.push(`cancel ${String(cause)}`);
  }

  onRetry(): void {
    this.reported.push('retry');
  }
}

type Action = (bench: Bench) => void;

const actions = {
  stamp: ({ request, session }) => request.setSessionSequence(session, session.takeSequence()),
  unstamp: ({ request }) => request.clearSessionSequence(),
  send: ({ request }) => request.markSent(carrier, 7),
  left: ({ request }) => request.markTransmitted(5),
  unsent: ({ request }) => request.requeueUnsent(),
  lost: ({ request }) => request.requeueAfterDisconnect(lostCause),
  takenBack: ({ request }) => request.requeueForOtherNode(),
  'refused, none': ({ request }) => request.recordRejection(carrier, response('NOT_LEADER', 'none')),
  'refused, unknown': ({ request }) => request.recordRejection(carrier, response('UNAVAILABLE', 'unknown')),
  'refused, expired': ({ request }) => request.recordRejection(carrier, response('SESSION_EXPIRED', 'unknown')),
  'refused, stale': ({ request }) => request.recordRejection(carrier, response('STALE', 'unknown')),
  retry: ({ request }) => request.retry(),
  delay: ({ request, timerQueue }) => request.delayUntil(timerQueue, 1_100),
  wake: ({ request }) => request.requeueAfterDelay(),
  finish: ({ request }) => request.finish(),
} as const satisfies Record<string, Action>;

type ActionName = keyof typeof actions;

interface Row {
  /** How a new write comes into the state. */
  readonly path: readonly ActionName[];
  /** What is allowed, and the state and outcome after it. */
  readonly next: Partial<Record<ActionName, string>>;
  /** The errors after a cancel and after a timeout, with a known leader. */
  readonly cancelled: string;
  readonly timeout: string;
}

const sentBefore: readonly ActionName[] = ['stamp', 'send', 'left', 'lost'];

const table: Record<string, Row> = {
  'queued, new': {
    path: [],
    next: { stamp: 'queued none', unstamp: 'queued none', finish: 'done none' },
    cancelled: 'ABORTED none',
    timeout: 'TIMEOUT none',
  },
  'queued, stamped': {
    path: ['stamp'],
    next: { unstamp: 'queued none', send: 'sent none', finish: 'done none' },
    cancelled: 'ABORTED none',
    timeout: 'TIMEOUT none',
  },
  'queued, a copy lost': {
    path: sentBefore,
    next: { send: 'sent unknown', finish: 'done unknown' },
    cancelled: 'ABORTED unknown',
    timeout: 'UNAVAILABLE unknown',
  },
  'queued, returned unsent': {
    path: ['stamp', 'send', 'unsent'],
    next: { unstamp: 'queued none', send: 'sent none', finish: 'done none' },
    cancelled: 'ABORTED none',
    timeout: 'TIMEOUT none',
  },
  'in the next message': {
    path: ['stamp', 'send'],
    next: {
      left: 'sent unknown',
      unsent: 'queued none',
      finish: 'done none',
    },
    cancelled: 'ABORTED none',
    timeout: 'TIMEOUT none',
  },
  'in the next message, a copy lost': {
    path: [...sentBefore, 'send'],
    next: {
      left: 'sent unknown',
      unsent: 'queued unknown',
      finish: 'done unknown',
    },
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
  sent: {
    path: ['stamp', 'send', 'left'],
    next: {
      lost: 'queued unknown',
      takenBack: 'queued unknown',
      'refused, none': 'sent none',
      'refused, unknown': 'sent unknown',
      'refused, expired': 'sent none',
      'refused, stale': 'sent none',
      finish: 'done unknown',
    },
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
  'sent, a copy lost': {
    path: [...sentBefore, 'send', 'left'],
    next: {
      lost: 'queued unknown',
      takenBack: 'queued unknown',
      'refused, none': 'sent unknown',
      'refused, unknown': 'sent unknown',
      'refused, expired': 'sent unknown',
      'refused, stale': 'sent unknown',
      finish: 'done unknown',
    },
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
  refused: {
    path: ['stamp', 'send', 'left', 'refused, none'],
    next: { retry: 'queued none', delay: 'delayed none', finish: 'done none' },
    cancelled: 'ABORTED none',
    timeout: 'TIMEOUT none',
  },
  'refused, and may have an effect all the same': {
    path: ['stamp', 'send', 'left', 'refused, unknown'],
    next: { retry: 'queued unknown', delay: 'delayed unknown', finish: 'done unknown' },
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
  'refused, a copy lost': {
    path: [...sentBefore, 'send', 'left', 'refused, expired'],
    next: { retry: 'queued unknown', delay: 'delayed unknown', finish: 'done unknown' },
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
  delayed: {
    path: ['stamp', 'send', 'left', 'refused, none', 'delay'],
    next: { wake: 'queued none', finish: 'done none' },
    cancelled: 'ABORTED none',
    timeout: 'UNAVAILABLE none',
  },
  'delayed, a copy open': {
    path: ['stamp', 'send', 'left', 'refused, unknown', 'delay'],
    next: { wake: 'queued unknown', finish: 'done unknown' },
    cancelled: 'ABORTED unknown',
    timeout: 'UNAVAILABLE unknown',
  },
  done: {
    path: ['stamp', 'send', 'left', 'finish'],
    next: {},
    cancelled: 'ABORTED unknown',
    timeout: 'TIMEOUT unknown',
  },
};

function prepared({ path }: Row): Bench {
  const bench = new Bench('write');
  for (const name of path) actions[name](bench);
  return bench;
}

describe.each(Object.entries(table))('a write that is %s', (_name, row) => {
  test.each(Object.entries(actions))('%s', (name, act) => {
    const bench = prepared(row);
    const { request } = bench;
    const before = `${request.state} ${request.outcome}`;
    const after = row.next[name as ActionName];
    if (after === undefined) {
      expect(() => act(bench)).toThrow(AssertionError);
      expect(`${request.state} ${request.outcome}`).toBe(before);
    } else {
      act(bench);
      expect(`${request.state} ${request.outcome}`).toBe(after);
      expect(request.mayHaveEffect).toBe(request.outcome === 'unknown');
    }
  });

  test('reports the right error when cancelled or timed out', () => {
    const { request } = prepared(row);
    const cancelled = abandonedError(request, 'ABORTED', 'the call was aborted', undefined);
    expect(`${cancelled.code} ${cancelled.outcome}`).toBe(row.cancelled);
    const late = deadlineError(request, true, { describe: () => '', stateByAddress: () => ({}) });
    expect(`${late.code} ${late.outcome}`).toBe(row.timeout);
  });

  test('STALE never ends as none', () => {
    expect(prepared(row).request.outcomeForError('STALE')).toBe('unknown');
  });
});

test('a read never has an effect, whatever becomes of it', () => {
  const bench = new Bench('read');
  const { request } = bench;
  for (const name of ['send', 'left', 'lost', 'send', 'left', 'refused, unknown', 'retry'] as const) {
    actions[name](bench);
    expect(request.outcome).toBe('none');
  }
  expect(request.outcomeForError('STALE')).toBe('none');
  expect(() => request.setSessionSequence(bench.session, 1)).toThrow(AssertionError);
});

test('the state determines which fields are visible', () => {
  const bench = prepared(table['in the next message'] as Row);
  const { request } = bench;
  if (request.state !== 'sent') throw new Error(request.state);
  expect(request.connection).toBe(carrier);
  expect([request.requestId, request.isTransmitted]).toEqual([7, false]);
  request.markTransmitted(5);
  expect([request.isTransmitted, request.sentAtMs]).toEqual([true, 5]);
});

test('a delayed request notifies its engine when the back-off ends, but not after it was woken or completed', () => {
  const bench = prepared(table['delayed'] as Row);
  bench.world.run(99);
  expect(bench.reported).toEqual([]);
  bench.world.run(1);
  expect(bench.reported).toEqual(['retry']);
  for (const end of ['wake', 'finish'] as const) {
    const other = prepared(table['delayed'] as Row);
    actions[end](other);
    other.world.run(1_000);
    expect(other.reported).toEqual([]);
    expect(other.world.timerCount).toBe(0);
  }
});

test('the frame of each attempt carries the remaining time and the same stamp', () => {
  const bench = prepared(table['sent, a copy lost'] as Row);
  const { request } = bench;
  expect(request.buildFrame(9, bench.world.nowMs + 400)).toMatchObject({
    kind: 'write',
    requestId: 9,
    timeoutMs: 600,
  });
  expect(request.buildFrame(9, bench.world.nowMs + 5_000)).toMatchObject({ timeoutMs: 1 });
  expect(request.sequence).toBe(1);
  request.cancel('why');
  request.onDue(0);
  expect(bench.reported).toEqual(['cancel why', 'deadline']);
});

test('every copy of a format upgrade without a response may have taken effect', () => {
  const outcomeAfter = (...path: ActionName[]): Outcome => {
    const bench = new Bench('raise');
    for (const action of path) actions[action](bench);
    return bench.request.outcome;
  };
  expect(outcomeAfter('send')).toBe('none');
  expect(outcomeAfter('send', 'left')).toBe('unknown');
  expect(outcomeAfter('send', 'left', 'lost')).toBe('unknown');
  expect(outcomeAfter('send', 'left', 'refused, none')).toBe('none');
  expect(outcomeAfter('send', 'left', 'refused, unknown')).toBe('unknown');
  // The first copy is still on its way.
  expect(outcomeAfter('send', 'left', 'lost', 'send', 'left', 'refused, none')).toBe('unknown');
});
