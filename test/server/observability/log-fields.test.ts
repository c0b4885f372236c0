// A field of an event never takes the name of a field that every log line has.

import { expect, test } from 'vitest';
import type { LogFields } from '../../../src/base/env.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { EventLog } from '../../../src/server/observability/event-log.js';
import { VirtualTime } from '../../fake-time.js';

function fieldsOf(event: NodeEvent): LogFields[] {
  const lines: LogFields[] = [];
  const write = (fields: LogFields): void => void lines.push(fields);
  const { clock, timers } = new VirtualTime();
  new EventLog({ logger: { debug: write, info: write, warn: write, error: write }, clock, timers }).write(event);
  return lines;
}

test('a rejected format level is logged as formatLevel', () => {
  expect(fieldsOf({ kind: 'formatRaiseRefused', level: 1, code: 'INVALID_ARGUMENT', reason: 'too low' })).toEqual([
    { event: 'formatRaiseRefused', formatLevel: 1, code: 'INVALID_ARGUMENT' },
  ]);
});

test('any other field with a reserved name is renamed', () => {
  const event = { kind: 'clusterFileRead' as const, level: 1, time: 2, node: 'n2' };
  expect(fieldsOf(event)).toEqual([{ event: 'clusterFileRead', eventLevel: 1, eventTime: 2, eventNode: 'n2' }]);
});
