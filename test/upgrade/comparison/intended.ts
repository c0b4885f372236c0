// The intended differences from the previous release, by program. Empty this list when `previousRelease` changes.

import type { Change, IntendedDifference } from './differences.js';

const added = (value: unknown): Change => [undefined, value];
const removed = (value: unknown): Change => [value, undefined];
const because = (reason: string, changes: Record<string, Change>): IntendedDifference => ({ reason, changes });

const rightsFirst = 'A read that only adds a message or a figure first asks for its rights, so that it is not refused.';
const oneSection = 'The check of what a put removes connects first, and reads only the users or only the roles.';
const retentionLag = 'The overview reads the oldest records of a log, to report a retention that is behind.';

const revertFields = because('A revert reports the times of its period, and more kinds of key.', {
  '*: result.output.*.fromTimeMs': added('number'),
  '*: result.output.*.toTimeMs': added('number'),
  '*: result.output.*.counts.ttlEnded': added(0),
  '*: result.output.*.expiredOrDeleted': added(0),
  '*: result.output.*.otherWrites': added(0),
  '*: result.output.*.revertedEarlier': added(0),
  '*revert*: allowed inspect': added(1),
});

const duplicate = 'CONFLICT/none {holder,index,key,operation,reason}';
const unavailable = (details: string): Change => [
  `2 TIMEOUT/none {key,operation}, 1 UNAVAILABLE/none {${details}}`,
  `3 UNAVAILABLE/none {${details}}`,
];

export const intendedByProgram: Readonly<Record<string, readonly IntendedDifference[]>> = {
  bursts: [
    because(rightsFirst, { 'the first indexed put: allowed whoami': added(1) }),
    because('Waiting writes that change nothing have dry runs side by side, instead of sharing one read.', {
      'indexed updates that change nothing: allowed get': removed(1),
      'indexed updates that change nothing: allowed readTransaction': [1, 100],
      '* of one id: allowed get': removed(1),
      '* of one id: allowed readTransaction': [2, 100],
      'deletes of one id: * transaction': [2, 100],
    }),
    because('The dry runs behind a real write are wasted. That of a delete commits, without changing anything.', {
      'puts and deletes in turn: allowed get': [20, 1],
      'puts and deletes in turn: allowed readTransaction': [59, 207],
      'puts and deletes in turn: * transaction': [59, 151],
    }),
    because('Waiting indexed writes are limited by requestsMax.', {
      '10,100 indexed puts: result': [
        '10001 ABORTED/none {key,operation}, 99 OVERLOADED/none {key,operation,waitingBytesMax,writesWaitingMax}',
        '10100 ABORTED/none {key,operation}',
      ],
    }),
  ],
  outage: [
    because('A waiting indexed write fails with the error that its request would have had.', {
      'unreachable, indexed *: result': unavailable('endpoints,key,operation,timeoutMs'),
      'no quorum, indexed *: result': unavailable('cause,endpoints,key,operation,timeoutMs'),
    }),
  ],
  'slow link': [
    revertFields,
    because(rightsFirst, {
      'user put: allowed whoami': added(1),
      'task limit: allowed whoami': added(1),
      'log retention: allowed whoami': [1, 2],
    }),
    because(oneSection, {
      'user put: allowed get': added(1),
      'user put: allowed listAccess': [2, 1],
      'task limit: allowed get': [3, 4],
    }),
    because('Duplicates no longer take a round trip each.', {
      'duplicates: result': ['some time out', `250 ${duplicate}`],
    }),
  ],
  'restricted user': [
    revertFields,
    because(rightsFirst, {
      '*, indexed put: allowed whoami': added(1),
      '*, indexed put: allowed explainAccess': added(1),
      'narrow, indexed put: denied range': removed(1),
      '*lock*: allowed whoami': added(1),
      '*lock*: denied inspect': removed(1),
      'a busy lock: allowed range': removed(1),
      'task limit: allowed whoami': added(1),
      'task limit: allowed explainAccess': added(1),
      'user put: allowed whoami': added(1),
      'user put: denied listAccess': removed(1),
      'doctor: allowed whoami': added(1),
      'doctor: allowed explainAccess': added(1),
      'overview*: allowed whoami': [1, 2],
      'overview*: allowed explainAccess': added(2),
      'retention: allowed explainAccess': added(2),
      'retention: denied range': removed(1),
    }),
    because(retentionLag, {
      'overview: allowed range': [1, 3],
      'overview: result.*.retentionOverdueMs': added('number'),
    }),
  ],
  wrappers: [
    because(rightsFirst, {
      'the first indexed put: allowed whoami': added(1),
      '*, preparation: allowed whoami': added(1),
    }),
    because('A condition that is undefined warns.', { 'an undefined condition: warnings': [0, 1] }),
    because('Queries and deletes of an indexed collection work on a copy of a scope.', {
      'facade of a scope, getBy: result': ['INVALID_ARGUMENT/none {}', 'ada'],
      'facade of a scope, getBy: allowed get': added(2),
      'facade of a scope, getBy: allowed range': added(1),
      'facade of a scope, delete: result': removed('INVALID_ARGUMENT/none {}'),
      'facade of a scope, delete: allowed get': added(1),
      'facade of a scope, delete: * transaction': added(1),
    }),
  ],
  kit: [
    because('A time that is decades in the past warns.', { 'start with a delay as its time: warnings': [0, 1] }),
    because('Without an output schema, a result that cannot be stored is dropped with a warning.', {
      'results: result.2': ['dead', 'undefined'],
      'results: warnings': [0, 1],
    }),
  ],
  retention: [
    because(rightsFirst, { 'a longer retention: allowed whoami': [1, 2], 'overview*: allowed whoami': [1, 2] }),
    because(retentionLag, {
      'overview: allowed range': [3, 5],
      'overview with a corrupt event: allowed range': [1, 4],
      'overview*: result.*.retentionOverdueMs': added('number'),
    }),
    because('Untrim reads its whole plan before it writes.', {
      'untrim: allowed get': [57, 60],
      '*untrim: allowed range': [8, 5],
      '*untrim: allowed readTransaction': [6, 9],
    }),
    because('A command that finds nothing warns.', {
      'a second untrim: result.warnings': [0, 1],
      'overview of a mistyped prefix: result.warnings': [0, 1],
    }),
  ],
  revert: [
    revertFields,
    because('A plan and a revert of an empty period also read the times of the period.', {
      'the plan: allowed inspect': added(1),
      'an empty period: allowed inspect': added(1),
    }),
    because('A rerun reports the keys that an earlier run has reverted.', {
      'a second revert: result.output.1.revertedEarlier': added(4),
    }),
    because('A revert checks for changes around a given time.', {
      'a time before the first write: allowed revisionAt': [1, 3],
    }),
  ],
  operating: [
    because(rightsFirst, { '* put*: allowed whoami': added(1), 'lock --show: allowed whoami': added(1) }),
    because(oneSection, { '* put*: allowed get': added(1), '* put*: allowed listAccess': [2, 1] }),
    because('The doctor checks the backlogs, and searches for logs whose retention is behind.', {
      'doctor: result.output.backlogs': added(true),
      'doctor: result.output.log-retention': added(true),
      'doctor: allowed whoami': added(1),
      'doctor: allowed range': added(3),
    }),
  ],
  gateways: [
    because(rightsFirst, {
      'overview: allowed whoami': [1, 2],
      'overview: allowed explainAccess': added(2),
      "the kit's metrics *: allowed whoami": [1, 2],
      "the kit's metrics *: allowed explainAccess": added(2),
    }),
    because(retentionLag, {
      'overview: allowed range': [1, 3],
      'overview: result.*.retentionOverdueMs': added('number'),
    }),
  ],
  explore: [
    because('A scenario keeps the class of dates, and the asynchronous context of timers.', {
      'explore: result.globals.hasSameConstructor': [false, true],
      'explore: result.globals.context': added('request'),
    }),
  ],
};
