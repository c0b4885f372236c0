import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { loadClusterFile, parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { nodeIds } from '../../wire/node-ids.js';
import { changedSettings, defaultNodeConfig, nodeSettings } from '../../../src/server/config/node-config.js';

const members = [
  { id: 'n1', address: '127.0.0.1:7401' },
  { id: 'n2', address: '127.0.0.1:7402' },
];

function messageOf(json: unknown): string {
  try {
    parseClusterConfig(json, 'test.json');
  } catch (error) {
    if (KvorumError.is(error, 'CONFIG')) return error.message;
    throw error;
  }
  return 'accepted';
}

describe('the id of a member', () => {
  const withId = (id: string): unknown => ({ members: [{ id, address: 'h:1' }] });

  test.each(nodeIds.good)('may be %s', (id) => {
    expect(messageOf(withId(id))).toBe('accepted');
  });

  test.each(nodeIds.bad)('may not be %j, and the error states the rule', (id) => {
    expect(messageOf(withId(id))).toMatch(/members\.0\.id must be 1 to 64 letters, digits/);
  });
});

describe('the bytes of a cluster file', () => {
  const load = (bytes: Uint8Array): unknown => {
    const directory = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
    try {
      writeFileSync(join(directory, 'cluster.json'), bytes);
      return loadClusterFile(join(directory, 'cluster.json')).members;
    } finally {
      rmSync(directory, { recursive: true });
    }
  };
  const text = `${JSON.stringify({ members }, null, 2).replaceAll('\n', '\r\n')}\r\n`;
  const utf16 = Buffer.from(text, 'utf16le');
  const utf16WithMark = Buffer.from(`\ufeff${text}`, 'utf16le');

  test.each([
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-8 without', Buffer.from(text)],
    ['UTF-16 with a byte order mark', utf16WithMark],
    ['UTF-16, big-endian', Buffer.from(utf16WithMark).swap16()],
  ])('may be %s, with Windows line endings', (_name, bytes) => {
    expect(load(bytes)).toEqual(members.map(({ id, address }) => ({ nodeId: id, address })));
  });

  test('are rejected with advice if they are not text', () => {
    const latin1 = Buffer.from(text.replace('n1', 'n\u00e4'), 'latin1');
    expect(() => load(latin1)).toThrow(/cluster\.json is not valid UTF-8 text: save it as UTF-8/);
    expect(() => load(Buffer.from([0xff, 0xfe, 0x00, 0xd8]))).toThrow(/not valid UTF-16LE text: save it as/);
    const utf32 = Buffer.from(Uint32Array.from(`\ufeff${text}`, (character) => character.charCodeAt(0)).buffer);
    for (const bytes of [utf16, Buffer.from(utf16).swap16(), utf32])
      expect(() => load(bytes)).toThrow('cluster.json is UTF-16 without a byte order mark, UTF-32 or binary: save');
  });
});

describe('cluster file', () => {
  test('the example is valid', () => {
    expect(loadClusterFile('cluster.example.json').members.length).toBe(3);
  });

  test.each([
    [{ streamsMax: 200_000 }, 8_000],
    [{ streamsMax: 2_000 }, 1_000],
    [{ connectionStreamsMax: 1_000 }, 1_000],
  ])('with the limits %j, a connection may have %i streams', (limits, expected) => {
    expect(parseClusterConfig({ members, limits }).node.limits.connectionStreamsMax).toBe(expected);
  });

  test('applies defaults and individual overrides', () => {
    const config = parseClusterConfig({ members, raft: { heartbeatIntervalMs: 20 } }, 'test.json');
    expect(config.members).toEqual(members.map(({ id, address }) => ({ nodeId: id, address })));
    expect(config.node).toEqual({
      ...defaultNodeConfig,
      raft: { ...defaultNodeConfig.raft, heartbeatIntervalMs: 20 },
      limits: { ...defaultNodeConfig.limits, connectionStreamsMax: 4_000 },
    });
  });

  test('every setting in the file takes effect', () => {
    const lowest = Object.entries(nodeSettings).map(([group, settings]) => {
      // The budget must cover the increase of its parts.
      const more = group === 'memory' ? 6 : 1;
      const values = Object.entries(settings).map(([name, { default: preset }]) => [name, preset + more]);
      return [group, Object.fromEntries(values)] as const;
    });
    const file = { members, leaderLease: true, ...Object.fromEntries(lowest) };
    const { node } = parseClusterConfig(file, 'test.json');
    expect(node).toMatchObject({ leaderLease: true, ...Object.fromEntries(lowest) });
    const all = Object.entries(nodeSettings).flatMap(([group, settings]) =>
      Object.keys(settings).map((name) => `${group}.${name}`),
    );
    expect(changedSettings(defaultNodeConfig, node)).toEqual([...all, 'leaderLease']);
  });

  test.each([
    ['no members', {}, /test\.json: members/],
    ['an empty list', { members: [] }, /members/],
    ['a bad id', { members: [{ id: 'a b', address: 'h:1' }] }, /members\.0\.id/],
    ['an address without port', { members: [{ id: 'a', address: 'h' }] }, /members\.0\.address/],
    ['a bad place to bind', { members: [{ id: 'a', address: 'h:1', listen: '*' }] }, /members\.0\.listen/],
    [
      'a port out of range',
      { members: [{ id: 'a', address: 'h:70000' }] },
      /members\.0\.address must have a port .*70000/,
    ],
    ['an id twice', { members: [...members, { id: 'n1', address: 'h:1' }] }, /members\.2\.id.*members\.0/],
    ['an address twice', { members: [...members, { id: 'n3', address: '127.0.0.1:7401' }] }, /members\.2\.address/],
    ['a lease that is neither on nor off', { members, leaderLease: 1 }, /leaderLease must be a boolean/],
    ['an unknown field', { members, colour: 1 }, /colour/],
    ['an unknown number', { members, raft: { heartBeat: 1 } }, /raft.*heartBeat/],
    [
      'a number out of bounds',
      { members, raft: { heartbeatIntervalMs: 400, electionTimeoutMsMin: 1_000 } },
      /raft\.heartbeatIntervalMs/,
    ],
    ['entries that no peer takes', { members, raft: { appendEntriesMax: 10_001 } }, /appendEntriesMax.*10,000/],
    ['half an entry', { members, raft: { appendEntriesMax: 1.5 } }, /raft\.appendEntriesMax.*whole number/],
    ['appends over a message', { members, raft: { appendBytesMax: 4e6 } }, /raft\.appendBytesMax/],
    ['elections that never come', { members, raft: { electionTimeoutMsMax: 1e12 } }, /electionTimeoutMsMax/],
    ['a link that is down for long', { members, raft: { linkDownElectionMsMax: 60_001 } }, /linkDownElection/],
    ['half a read', { members, limits: { pendingReadsMax: 1.5 } }, /limits\.pendingReadsMax.*whole/],
    ['text for a number', { members, wal: { segmentBytes: '1' } }, /wal\.segmentBytes/],
    ['a log of no entries', { members, snapshot: { logEntriesMax: 0.5 } }, /snapshot\.logEntriesMax/],
    ['a log of too few bytes', { members, snapshot: { logBytesMax: 65_535 } }, /snapshot\.logBytesMax/],
    ['chunks that are too large', { members, snapshot: { chunkBytes: 2_000_000 } }, /snapshot\.chunkBytes/],
    ['a quota below four segments', { members, wal: { quotaBytes: 1_000_000 } }, /wal\.quotaBytes/],
    [
      'eight members',
      { members: Array.from({ length: 8 }, (_, i) => ({ id: `m${i}`, address: `h:${i + 1}` })) },
      /members/,
    ],
  ])('names the field: %s', (_name, json, message) => {
    expect(messageOf(json)).toMatch(message);
  });

  test.each([
    [{}, 'test.json: members is missing: it must be an array'],
    [[1], 'test.json: the file must be an object, not an array'],
    [null, 'test.json: the file must be an object, not null'],
    [{ members: [{ id: 'n1' }] }, 'test.json: members.0.address is missing: it must be a string'],
    [{ members: [{ id: 5, address: 'h:1' }] }, 'test.json: members.0.id must be a string, not a number'],
    [{ members: [{ id: 'a', address: 'h' }] }, 'test.json: members.0.address must be host:port'],
    [{ members: [] }, 'test.json: members must have at least 1 entry'],
    [{ members, raft: { heartbeatIntervalMs: 'a' } }, 'raft.heartbeatIntervalMs must be a number, not a string'],
    [
      { members, wal: { segmentBytes: -1 } },
      'test.json: wal.segmentBytes must be a whole number from 65,536 to 1,073,741,824, not -1',
    ],
    [{ members, raft: 5 }, 'test.json: raft must be an object, not a number'],
    [
      { members, colour: 1, size: 2 },
      'test.json: the file has no field "colour", "size"; ' +
        'the fields are name, tls, members, leaderLease, dropHistoryOnLowDisk, raft, wal, limits, store, history, snapshot',
    ],
    [
      { members: [{ id: 'a', address: 'h:1', port: 1 }] },
      'test.json: members.0 has no field "port"; the fields are id, address',
    ],
    [
      { members, raft: { heartBeat: 1 } },
      'test.json: raft has no field "heartBeat"; ' + `the fields are ${Object.keys(defaultNodeConfig.raft).join(', ')}`,
    ],
  ])('explains what is wrong and what is expected: %j', (json, message) => {
    expect(messageOf(json)).toContain(message);
  });

  test('allows at most seven members', () => {
    const eight = Array.from({ length: 8 }, (_, i) => ({ id: `m${i}`, address: `h:${i + 1}` }));
    expect(messageOf({ members: eight })).toContain('members must have at most 7 entries');
  });

  test('the error names a file that is missing or not JSON', () => {
    expect(() => loadClusterFile('/nonexistent/cluster.json')).toThrow(/\/nonexistent\/cluster\.json/);
    expect(() => loadClusterFile('README.md')).toThrow(/README\.md.*JSON|cannot read/);
  });
});
