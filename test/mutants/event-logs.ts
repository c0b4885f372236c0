// Mutants of the kit's logs, migrations and services: one for each compare or rule that their guarantees rest on.

import type { Mutant } from './mutant.js';

const retention = 'test/kit/retention.slow.test.ts';
const logs = 'test/kit/log.test.ts';
const follow = 'test/kit/follow.slow.test.ts';
const on = 'test/kit/on.test.ts';
const migrations = 'test/kit/migrate.test.ts';
const services = 'test/kit/service.test.ts';
const scope = 'test/client/transact-scope.test.ts';

export const eventLogMutants: readonly Mutant[] = [
  {
    id: 'KL1',
    name: 'an append does not require its first version to be free',
    test: { file: logs, name: 'refuses a version that is behind the stream' },
    edits: [{ file: 'kit/log/writes.ts', find: '[{ key: nextKey, exists: false }]', replace: '[]' }],
  },
  {
    id: 'KL2',
    name: 'an append does not require the expected version to exist',
    test: { file: logs, name: 'refuses a version that is ahead of the stream' },
    edits: [
      {
        file: 'kit/log/writes.ts',
        find: 'if (lastKey !== undefined) compare.push({ key: lastKey, exists: true });',
        replace: '',
      },
    ],
  },
  {
    id: 'KL3',
    name: 'an append in a transaction overwrites an existing version',
    test: { file: logs, name: 'refuses a version that is behind the stream' },
    edits: [
      {
        file: 'kit/log/writes.ts',
        find: 'next !== undefined || last === undefined ||',
        replace: '(void next, last === undefined) ||',
      },
    ],
  },
  {
    id: 'KL4',
    name: 'an append in a transaction leaves a gap',
    test: { file: logs, name: 'refuses a version that is ahead of the stream' },
    edits: [
      {
        file: 'kit/log/writes.ts',
        find: 'next !== undefined || last === undefined ||',
        replace: '(void last, next !== undefined) ||',
      },
    ],
  },
  {
    id: 'KL5',
    name: 'concurrent appends in one transaction take the same version',
    test: { file: logs, name: 'of two concurrent appends at one version, one fails' },
    edits: [{ file: 'kit/log/writes.ts', find: ' || requireScopeControl(tx).hasWritten(nextKey)', replace: '' }],
  },
  {
    id: 'KL6',
    name: 'a repeated append reports a conflict with its own first copy',
    test: { file: logs, name: 'finds its own events after a lost response, and only its own' },
    edits: [{ file: 'kit/log/writes.ts', find: 'wasRetried && (await', replace: '!wasRetried && (await' }],
  },
  {
    id: 'KL7',
    name: 'a repeated append takes another append for its own',
    test: { file: logs, name: 'finds its own events after a lost response, and only its own' },
    edits: [
      {
        file: 'kit/log/writes.ts',
        find: 'const id = sent.ids.at(-1);',
        replace: "const id = parseEvent(assertDefined(await kv.get(sent.nextKey), 'it')).header.id;",
      },
    ],
  },
  {
    id: 'KL8',
    name: 'erase does not compare the events that it rewrites',
    test: { file: logs, name: 'does not bring back an event that a restore has removed' },
    edits: [
      {
        file: 'kit/log/streams.ts',
        find: 'compare: entries.map(({ key, modRevision }) => ({ key, modRevision })),',
        replace: '',
      },
    ],
  },
  {
    id: 'KL9',
    name: 'two processes create a log with different keepMs',
    test: {
      file: logs,
      name: 'with another keepMs is refused, also when two processes create the log at once',
    },
    edits: [{ file: 'kit/log/store.ts', find: 'compare: [{ key: keys.settingsKey, exists: false }],', replace: '' }],
  },
  {
    id: 'KL10',
    name: 'a log opens although its newest event is ahead of the store',
    test: { file: logs, name: 'is refused while an event or a cursor is ahead of the store' },
    edits: [
      {
        file: 'kit/log/store.ts',
        find: 'last === undefined ? floor : extractStamp(last.keyText)',
        replace: 'floor',
      },
    ],
  },
  {
    id: 'KL11',
    name: 'a follower runs although its cursor is ahead of the store',
    test: { file: logs, name: 'is refused while an event or a cursor is ahead of the store' },
    edits: [{ file: 'kit/log/event-reader.ts', find: 'checkStampNotInFuture(what, position, revision);', replace: '' }],
  },
  {
    id: 'KL12',
    name: 'a cursor moves without being compared',
    test: { file: follow, name: 'that has lost its lock cannot commit' },
    edits: [{ file: 'kit/log/cursors.ts', find: 'compare: [{ key, modRevision }],', replace: '' }],
  },
  {
    id: 'KL13',
    name: 'a batch ignores what its handlers read',
    test: { file: follow, name: 'runs a handler again if what it read has changed or was compacted' },
    edits: [
      {
        file: 'client/transactions/attempt.ts',
        find: 'const compare: Compare[] = [...extra.compare];',
        replace: 'const compare: Compare[] = [...extra.compare];\nif (this.isDetached) this.readRevisionByKey.clear();',
      },
    ],
  },
  {
    id: 'KL14',
    name: 'the writes of a failed handler are committed',
    test: { file: follow, name: 'blocks the follower until it is skipped, if its handler throws' },
    edits: [
      { file: 'kit/log/batch.ts', find: 'rollBack();\nif (!handlerAbortSignal', replace: 'if (!handlerAbortSignal' },
    ],
  },
  {
    id: 'KL15',
    name: 'an expectation is evaluated without the writes of earlier handlers',
    test: { file: follow, name: 'blocks the follower until it is skipped, if its handler expects in vain' },
    edits: [
      {
        file: 'kit/log/batch.ts',
        find: 'expectationCount > 0 && !isFirstHandler',
        replace: 'expectationCount < 0 && !isFirstHandler',
      },
    ],
  },
  {
    id: 'KL16',
    name: "a batch commits although a handler's write came too late",
    test: {
      file: follow,
      name: 'blocks the follower until it is skipped, if its handler does not await a write',
    },
    edits: [{ file: 'kit/log/batch.ts', find: '([, scope]) => scope.wasUsedAfterReturn', replace: '() => false' }],
  },
  {
    id: 'KL17',
    name: 'software without a handler passes over a type that other software handles',
    test: { file: follow, name: 'stands by while it lacks a type, unless it drops the type' },
    edits: [
      {
        file: 'kit/log/plan.ts',
        find: '(type) => !droppedTypes.includes(type)',
        replace: '(type) => types.includes(type) && !droppedTypes.includes(type)',
      },
    ],
  },
  {
    id: 'KL18',
    name: 'trimming ignores the cursors',
    test: { file: follow, name: 'is trimmed up to the slowest follower, until that is forgotten' },
    edits: [
      {
        file: 'kit/log/trim-round.ts',
        find: "else if (cursor.kind !== 'forgotten' && cursor.position < bound) bound = cursor.position;",
        replace: '',
      },
    ],
  },
  {
    id: 'KL19',
    name: 'a trim does not compare the settings of the log',
    test: { file: retention, name: 'is saved at the last moment by a longer retention' },
    edits: [
      {
        file: 'kit/log/trim-round.ts',
        find: 'modRevision: aboutRevision',
        replace: 'exists: aboutRevision > 0',
      },
    ],
  },
  {
    id: 'KL20',
    name: 'a cursor below the floor goes on silently',
    test: { file: follow, name: 'reports COMPACTED to a cursor below the floor instead of skipping' },
    edits: [
      {
        file: 'kit/log/event-reader.ts',
        find: 'if (position >= floor) return position;',
        replace: 'if (position !== floor) return position;',
      },
    ],
  },
  {
    id: 'KL21',
    name: 'an event with a repeated id replaces the task of the first',
    test: { file: on, name: 'the largest event is handled, and so are events with the same id' },
    edits: [{ file: 'kit/log/subscription.ts', find: 'taken.has(header.id) ?', replace: "taken.has('') ?" }],
  },
  {
    id: 'KL22',
    name: 'a migration commits without the guard of its lock',
    test: {
      file: migrations,
      name: 'a migration does not commit after a restore has undone the migration before it',
    },
    edits: [{ file: 'kit/migrate/run.ts', find: '{ guard, signal, timeoutMs:', replace: '{ signal, timeoutMs:' }],
  },
  {
    id: 'KL23',
    name: 'a migration has neither the guard nor the compare of its record',
    test: { file: migrations, name: 'a migration does not commit after another process has taken over' },
    edits: [
      { file: 'kit/migrate/run.ts', find: '{ guard, signal, timeoutMs:', replace: '{ signal, timeoutMs:' },
      { file: 'kit/migrate/run.ts', find: 'own.expect({ key, exists: false });', replace: '' },
    ],
  },
  {
    id: 'KL24',
    name: 'a page of a migration does not compare its entries',
    test: {
      file: migrations,
      name: 'each() repeats a page whose entry was changed meanwhile',
    },
    edits: [
      {
        file: 'kit/migrate/run.ts',
        find: 'await tx.range({ ...rest, limit })',
        replace: 'await this.#kv.range({ ...rest, limit }).all()',
      },
    ],
  },
  {
    id: 'KL25',
    name: 'a resumed migration repeats its finished ranges',
    test: {
      file: migrations,
      name: 'each() resumes after the last committed page, even if up() caught its error',
    },
    edits: [{ file: 'kit/migrate/run.ts', find: 'if (progress.calls > call.index) return true;', replace: '' }],
  },
  {
    id: 'KL26',
    name: 'a resync drops instances before they can register again',
    test: {
      file: services,
      name: 'after a restore, live instances stay listed and dead ones go after their TTL',
    },
    edits: [
      {
        file: 'kit/service/discovery.ts',
        find: 'this.#removeLater(key, ttlMs);',
        replace: 'this.#removeLater(key, 0 * ttlMs);',
      },
    ],
  },
  {
    id: 'KL27',
    name: "a stamped put's result does not count earlier deletes",
    test: { file: scope, name: 'putStamped reports the keys that it created, whatever steps precede it' },
    edits: [{ file: 'kv/reading/transactions.ts', find: '1 : (result?.count ?? 0)', replace: '1 : 0' }],
  },
  {
    id: 'KL28',
    name: 'a page that was read ahead is used although the batch before it ended early',
    test: { file: follow, name: 'reads the next page during a batch, and drops it if the batch ends early' },
    edits: [{ file: 'kit/log/follow-loop.ts', find: ' || outcome.cursor.position !== end', replace: '' }],
  },
  {
    id: 'KL29',
    name: 'a key stays cached as absent after it was written',
    test: {
      file: 'test/kv/write-txn.test.ts',
      name: 'writes keys that were looked up while they were absent',
    },
    edits: [{ file: 'kv/memtables.ts', find: 'this.absentKeys.delete(version.key);', replace: '' }],
  },
  {
    id: 'KL30',
    name: 'a trim does not notice a new follower',
    test: { file: retention, name: 'is saved at the last moment by a new follower' },
    edits: [
      {
        file: 'kit/log/trim-round.ts',
        find: 'compare.slice(0, comparedFollowersMax + 1)',
        replace: 'compare.slice(comparedFollowersMax)',
      },
    ],
  },
  {
    id: 'KL30b',
    name: 'a trim misses the first cursor of a follower whose worker has registered',
    test: { file: retention, name: 'is saved from a paused trim by the first cursor of on' },
    edits: [
      {
        file: 'kit/log/trim-round.ts',
        find: 'compare.push({ key: keys.cursorKey(name), exists: false })',
        replace: 'continue',
      },
    ],
  },
  {
    id: 'KL30c',
    name: 'a trim deletes a stream that was created again meanwhile',
    test: { file: retention, name: 'is saved from a paused trim by the recreated stream' },
    edits: [
      {
        file: 'kit/log/trim-streams.ts',
        find: '{ key: newest.key, createRevision: newest.createRevision }, ',
        replace: '',
      },
    ],
  },
  {
    id: 'KL31',
    name: 'a stream is deleted although its version has changed',
    test: { file: retention, name: 'is saved at the last moment by an append' },
    edits: [{ file: 'kit/log/trim-streams.ts', find: ', { key: nextKey, exists: false }', replace: '' }],
  },
  {
    id: 'KL32',
    name: 'a stream is deleted before a follower has passed it',
    test: { file: retention, name: 'stays until every follower has passed it' },
    edits: [
      {
        file: 'kit/log/trim-streams.ts',
        find: 'lastPosition >= firstUnhandled',
        replace: 'lastPosition > firstUnhandled',
      },
    ],
  },
  {
    id: 'KL33',
    name: 'an old finish deletes a new stream of the same name',
    test: { file: retention, name: 'that was finished twice does not take a later stream of its name with it' },
    edits: [
      { file: 'kit/log/trim-streams.ts', find: 'lastPosition <= record.positionMax', replace: 'record.version > 0' },
    ],
  },
  {
    id: 'KL34',
    name: 'the floor passes the header of a stream',
    test: { file: retention, name: 'deletes old published events, and keeps the positions of streams' },
    edits: [{ file: 'kit/log/trim-events.ts', find: 'hasPassedStreams || deletes', replace: 'deletes' }],
  },
  {
    id: 'KL34b',
    name: 'a trim that reads in parallel passes over a recent event',
    test: { file: 'test/kit/steady.slow.test.ts', name: 'a trim stops at event 1500 if it is recent' },
    edits: [{ file: 'kit/log/trim-events.ts', find: 'if (!isWhole) break;', replace: 'if (!isWhole) continue;' }],
  },
  {
    id: 'KL34c',
    name: 'a trim relies on old cursors after the settings of the log have changed',
    test: {
      file: 'test/kit/steady.slow.test.ts',
      name: 'a round lists the followers again after another writer has changed the settings of the log',
    },
    edits: [
      {
        file: 'kit/log/retention.ts',
        find: 'chain.aboutRevision !== entry.modRevision',
        replace: 'chain.aboutRevision === undefined',
      },
    ],
  },
  {
    id: 'KL35',
    name: 'an append continues a stream that is half deleted',
    test: { file: retention, name: 'that is long disappears at once, and another process completes its deletion' },
    edits: [
      {
        file: 'kit/log/writes.ts',
        find: 'if (expectedVersion > 0) compare',
        replace: 'if (expectedVersion < 0) compare',
      },
    ],
  },
];
