// Node events: every kind is reported somewhere, and the log is built from them.

import { readFileSync, readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { pino } from 'pino';
import type { Logger } from '../../src/base/env.js';
import { raftSettings } from '../../src/raft/config.js';
import type { NodeEventByKind } from '../../src/server/events.js';
import { EventLog } from '../../src/server/observability/event-log.js';
import {
  logMessageFor,
  nodeEventKinds,
  type UnauthenticatedEventKind,
} from '../../src/server/observability/log-messages.js';
import { VirtualTime } from '../fake-time.js';

const source = fileURLToPath(new URL('../../src/', import.meta.url));

/** Files that declare or consume events rather than report them. */
const declarations = ['events.ts', 'log-messages.ts', 'event-log.ts'];

function reportingSources(): string {
  return ['server', 'storage', 'transport', 'gateway']
    .flatMap((directory) =>
      readdirSync(`${source}${directory}`, { recursive: true, encoding: 'utf8' })
        .filter((path) => path.endsWith('.ts') && !declarations.some((name) => path.endsWith(name)))
        .map((path) => readFileSync(`${source}${directory}/${path}`, 'utf8')),
    )
    .join('\n');
}

test('every kind of event is reported somewhere', () => {
  const code = reportingSources();
  expect(nodeEventKinds.length).toBeGreaterThan(40);
  expect(nodeEventKinds.filter((kind) => !code.includes(`'${kind}'`))).toEqual([]);
  expect(code.includes("'unreportedKind'")).toBe(false);
});

describe('the log', () => {
  interface Bench {
    readonly log: EventLog;
    readonly lines: [level: string, text: string, fields: object][];
    readonly time: VirtualTime;
  }

  function bench(): Bench {
    const lines: [string, string, object][] = [];
    const write =
      (level: string): Logger['info'] =>
      (fields, text) =>
        void lines.push([level, text, fields]);
    const logger = { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error') };
    const time = new VirtualTime();
    const { clock, timers } = time;
    return { log: new EventLog({ logger, clock, timers }), lines, time };
  }

  test.each([
    [['storeQuotaWarning', 'storeQuotaExceeded', 'storeQuotaWarning', 'storeQuotaCleared']],
    [['storeQuotaWarning', 'storeQuotaCleared', 'storeQuotaWarning', 'storeQuotaCleared', 'storeQuotaWarning']],
  ] as const)('ends with the latest state after %j', (kinds) => {
    const { log, lines } = bench();
    for (const kind of kinds) log.write({ kind, dataBytes: 1, quotaBytes: 2 });
    log.close();
    expect(lines.at(-1)?.[2]).toMatchObject({ event: kinds.at(-1) });
  });

  test('has one line per event, with its kind, message and fields', () => {
    const { log, lines } = bench();
    log.write({ kind: 'peerReset', peer: 'n2' });
    log.write({ kind: 'leaderChanged', leaderId: undefined, term: 7, isLeader: false });
    log.write({ kind: 'peerLinkClosed', link: 4, code: 'PROTOCOL', message: 'a second hello' });
    expect(lines).toEqual([
      [
        'warn',
        'node n2 lost acknowledged entries to disk corruption; they will be replicated to it again',
        { event: 'peerReset', peer: 'n2' },
      ],
      ['info', 'no leader', { event: 'leaderChanged', leaderId: null, term: 7 }],
      ['warn', 'peer link closed: a second hello', { event: 'peerLinkClosed', link: 4, code: 'PROTOCOL' }],
    ]);
  });

  test('never recommends a timeout that the settings would reject', () => {
    const { log, lines } = bench();
    const { electionTimeoutMsMax } = raftSettings;
    const longestMs = electionTimeoutMsMax.max / 20;
    for (const [peer, roundTripMs] of [
      ['n2', longestMs],
      ['n3', longestMs + 1],
    ] as const) {
      log.write({ kind: 'roundTripLong', peer, roundTripMs, electionTimeoutMsMin: 1_000 });
    }
    const [settable, beyond] = lines.map(([, text]) => text);
    expect(settable).toMatch(`set it to ${electionTimeoutMsMax.max / 2} and raft.electionTimeoutMsMax to twice that`);
    expect(beyond).toMatch('too high for network latency');
    expect(beyond).not.toMatch('set it to');
  });

  test('summarizes repeats from one source after ten seconds', () => {
    const { log, lines, time } = bench();
    const begun = (peer: string, sendingId: number): void => log.write({ kind: 'snapshotSendBegun', peer, sendingId });
    for (let i = 0; i < 12_346; i++) begun('n2', i);
    begun('n3', 0);
    const first = ['sending a snapshot to node n2', 'sending a snapshot to node n3'];
    expect(lines.map(([, text]) => text)).toEqual(first);
    time.run(9_999);
    begun('n2', 7);
    expect(lines).toHaveLength(2);
    time.run(1);
    expect(lines.slice(2)).toEqual([
      [
        'info',
        'sending a snapshot to node n2; 12,346 more like this in the last 10 s',
        { event: 'snapshotSendBegun', peer: 'n2', sendingId: 7, omitted: 12_346 },
      ],
    ]);
    begun('n2', 8);
    expect(lines.at(-1)?.[1]).toBe('sending a snapshot to node n2');
    time.run(60_000);
    expect(lines).toHaveLength(4);
  });

  test('logs a few events that have no source, and summarizes the rest', () => {
    const { log, lines, time } = bench();
    for (let term = 1; term <= 25; term++) {
      log.write({ kind: 'leaderChanged', leaderId: 'n2', term, isLeader: false });
    }
    log.write({ kind: 'diskHasRoom', freeBytes: 1 });
    expect(lines).toHaveLength(21);
    time.run(10_000);
    expect(lines.slice(21)).toEqual([
      [
        'info',
        'node n2 is the leader; 5 more like this in the last 10 s',
        { event: 'leaderChanged', leaderId: 'n2', term: 25, omitted: 5 },
      ],
    ]);
  });

  test('reports the suppressed lines when it is closed', () => {
    const { log, lines, time } = bench();
    for (let i = 0; i < 3; i++) log.write({ kind: 'snapshotSendBegun', peer: 'n2', sendingId: i });
    log.close();
    log.close();
    expect(lines.map(([, text]) => text)).toEqual([
      'sending a snapshot to node n2',
      'sending a snapshot to node n2; 2 more like this in the last 10 s',
    ]);
    time.run(60_000);
    expect(lines).toHaveLength(2);
  });

  test('tracks a bounded number of sources, and summarizes all others together', () => {
    const { log, lines, time } = bench();
    const begun = (peer: string): void => log.write({ kind: 'snapshotSendBegun', peer, sendingId: 1 });
    for (let i = 0; i < 1_000; i++) begun(`n${i}`);
    expect(lines).toHaveLength(257);
    time.run(10_000);
    expect(lines).toHaveLength(258);
    expect(lines.at(-1)?.[2]).toMatchObject({ omitted: 1_000 - 257 });
    begun('n0');
    begun('n999');
    expect(lines).toHaveLength(260);
  });
});

describe('log output caused by unauthenticated connections', () => {
  const message = 'x'.repeat(1_000);
  /** One event of each kind, at its maximum length. */
  const worst: { readonly [K in UnauthenticatedEventKind]: (i: number) => NodeEventByKind<K> } = {
    peerLinkClosed: (link) => ({ kind: 'peerLinkClosed', link, code: 'PROTOCOL', message }),
    buffersFull: (closed: number) => ({
      kind: 'buffersFull' as const,
      heldBytes: 9,
      bytesMax: 8,
      closed,
    }),
    certificateRefused: () => ({ kind: 'certificateRefused', address: message, reason: message }),
    grpcProtocolError: () => ({ kind: 'grpcProtocolError', address: message, code: 'PROTOCOL_ERROR', reason: message }),
    httpRequestFailed: () => ({ kind: 'httpRequestFailed', path: message, error: message }),
    memberChangeRefused: () => ({ kind: 'memberChangeRefused', code: 'DENIED', reason: message }),
    formatRaiseRefused: (level) => ({
      kind: 'formatRaiseRefused',
      level,
      code: 'UNSUPPORTED',
      reason: message,
    }),
  };

  test('has only the kinds that are listed here', () => {
    const kinds = nodeEventKinds.filter((kind) => logMessageFor({ kind } as never).isUnauthenticated);
    expect(Object.keys(worst).sort()).toEqual(kinds.sort());
  });

  test('stays below 20 kB a minute, however many links they open', () => {
    const time = new VirtualTime();
    const { clock, timers } = time;
    const lines: string[] = [];
    const sink = { write: (line: string) => void lines.push(line) };
    const log = new EventLog({
      logger: pino({ level: 'debug', base: { node: 'n'.repeat(64) } }, sink),
      clock,
      timers,
    });
    const minutes = 5;
    for (let second = 0; second < 60 * minutes; second++) {
      for (const make of Object.values(worst)) {
        for (let i = 0; i < 100; i++) log.write(make(2 ** 31 + second * 1_000 + i));
      }
      time.run(1_000);
    }
    const bytes = lines.reduce((sum, line) => sum + Buffer.byteLength(line), 0);
    expect(lines.length).toBeGreaterThan(minutes * Object.keys(worst).length);
    expect(bytes / minutes).toBeLessThan(20_000);
    // The total count is preserved.
    log.close();
    const reported = lines.map((line) => (JSON.parse(line) as { omitted?: number }).omitted ?? 1);
    const all = 60 * minutes * 100 * Object.keys(worst).length;
    expect(reported.reduce((sum, count) => sum + count, 0)).toBe(all);
  });
});
