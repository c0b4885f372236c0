// Mutants of session slots: one client is mistaken for another, or replicas assign different slots.

import type { KillingTest, Mutant } from './mutant.js';

const sessions = 'kv/tables/sessions.ts';
const slots = 'kv/tables/slots.ts';
const ofTable = (name: string): KillingTest => ({ file: 'test/kv/slots.test.ts', name });
const ofEngine = (name: string): KillingTest => ({ file: 'test/client/slots.test.ts', name });
const freeAgain = ofTable('is freed when its session closes or expires, and the lowest is assigned first');

export const slotMutants: readonly Mutant[] = [
  {
    id: 'SL1',
    name: 'the epoch of a slot is not compared',
    test: ofTable('that is reused rejects late commands of the previous session, even with the same id'),
    edits: [{ file: slots, find: 'return isSameEpoch && isSameId;', replace: 'return isSameId;' }],
  },
  {
    id: 'SL2',
    name: 'the id fragment sent with a slot is not compared',
    test: ofTable('with a wrong claim matches no session, and opens, changes and reveals nothing'),
    edits: [{ file: slots, find: 'return isSameEpoch && isSameId;', replace: 'return isSameEpoch;' }],
  },
  {
    id: 'SL3',
    name: 'a session that has expired keeps its slot',
    test: freeAgain,
    edits: [
      {
        file: sessions,
        find: 'this.adjustOpenCount(session, -1);\n      this.freeSlot(session);',
        replace: 'this.adjustOpenCount(session, -1);',
      },
    ],
  },
  {
    id: 'SL4',
    name: 'a closed session frees its slot again when purged, so the slot is assigned twice',
    test: freeAgain,
    edits: [{ file: sessions, find: '    session.slotClaim = undefined;\n', replace: '' }],
  },
  {
    id: 'SL5',
    name: 'the slots of sessions that were read from the store count as free',
    edits: [
      {
        file: sessions,
        find: '    this.memoryBytes += cachedResultsBytes(session);',
        replace:
          'if (slot !== undefined) this.slots.setTaken(slot, false);\nthis.memoryBytes += cachedResultsBytes(session);',
      },
    ],
  },
  {
    id: 'SL6',
    name: 'a client keeps the slot for its next session',
    test: ofEngine('are not kept for the next session, and learned from any of its responses'),
    edits: [
      {
        file: 'client/engine/sessions.ts',
        find: '    this.currentSession = session;\n',
        replace: '    session.slotClaim ??= this.last?.slotClaim;\n    this.currentSession = this.last = session;\n',
      },
    ],
  },
  {
    id: 'SL7',
    name: 'sessions get slots below the format level that introduced them',
    test: ofTable('leaves hashes and records below it the same as in the previous version'),
    edits: [
      {
        file: 'kv/execute.ts',
        find: "if (!this.isEnabledAtFormatLevel(context, 'sessionSlot')) return undefined;",
        replace: '',
      },
    ],
  },
  {
    id: 'SL8',
    name: 'a leader accepts a command by slot before it has applied the upgrade',
    test: {
      file: 'test/sim/session-hijack.slow.test.ts',
      name: 'makes the client retry a write by slot until it has applied the upgrade',
    },
    edits: [
      {
        file: 'server/api/level-check.ts',
        find: 'formatLevel < commandLevels.sessionSlot &&',
        replace: 'false &&',
      },
    ],
  },
  {
    id: 'SL10',
    name: 'a node of an older version is sent a command by slot',
    test: ofEngine('are not sent to a node of a version that could not read them'),
    edits: [{ file: 'client/engine/request-sender.ts', find: 'request.session?.forgetSlot();', replace: ';' }],
  },
];
