// Mutants of the rules that keep a single membership command from stopping a cluster, and of its status.

import type { Mutant } from './mutant.js';

const nextMembers = 'server/members/conf-change.ts';
const transfers = 'server/members/leadership-transfers.ts';
const commands = 'test/sim/member-commands.slow.test.ts';
const leadership = 'test/raft/applied-leadership.test.ts';

export const memberCommandMutants: readonly Mutant[] = [
  {
    id: 'MC1',
    name: 'a move counts on the voter that it moves',
    test: { file: commands, name: 'is refused for either of two voters, unless the address stays the same' },
    edits: [
      {
        file: nextMembers,
        find: 'if (voters.length === 1) return [];',
        replace: 'if (voters.length > 0) return [];',
      },
    ],
  },
  {
    id: 'MC2',
    name: 'a change counts on a response from before a move',
    // A removal probes the voters first, which masks this bug.
    test: { file: commands, name: 'is not counted on by the move that follows at once' },
    edits: [{ file: 'server/members/member-changes.ts', find: 'if (!peers.isUp(peer) || ', replace: 'if (' }],
  },
  {
    id: 'MC3',
    name: 'a replacement takes the address of a voter that the majority needs',
    test: {
      file: 'test/server/members/conf-change.test.ts',
      name: 'does not take the address of a running voter that the majority needs',
    },
    edits: [{ file: nextMembers, find: ' || address === addressOf(voter)', replace: '' }],
  },
  {
    id: 'MC4',
    name: 'a newcomer votes once it has received the log, applied or not',
    test: { file: commands, name: 'gets no vote, neither by itself nor on request' },
    edits: [
      {
        file: 'server/members/auto-promotion.ts',
        find: 'for (const { peer, appliedIndex } of',
        replace: 'for (const { peer, matchIndex: appliedIndex } of',
      },
    ],
  },
  {
    id: 'MC5',
    name: 'a transfer stops writes before its target has applied the log',
    test: { file: commands, name: 'is not handed leadership, and writes go on meanwhile' },
    edits: [
      {
        file: transfers,
        find: 'catchUpRound: this.beginCatchUpRound(transfer.targetId) });',
        replace:
          'catchUpRound: this.beginCatchUpRound(transfer.targetId) });\n    this.onPeerApplied(transfer.targetId, this.context.raft.lastIndex);',
      },
    ],
  },
  {
    id: 'MC6',
    name: 'the target of a transfer campaigns with an unapplied log',
    test: { file: leadership, name: 'the target of a transfer campaigns only once it has applied its log' },
    edits: [
      {
        file: 'raft/transfer.ts',
        find: 'if (state.applyQueue.appliedIndex < state.commitIndex) return;',
        replace: '',
      },
    ],
  },
  {
    id: 'MC7',
    name: 'a leader chooses its successor by the received log alone',
    test: { file: leadership, name: 'a leader hands over to the voter that has applied the most: c' },
    edits: [{ file: 'raft/transfer.ts', find: 'one.appliedIndex - other.appliedIndex ||', replace: '' }],
  },
  {
    id: 'MC8',
    name: 'a voter with an apply backlog never campaigns',
    test: {
      file: leadership,
      name: 'a voter with an apply backlog lets the others campaign first, for a limited time',
    },
    edits: [
      { file: 'raft/election.ts', find: 'state.deferCampaignUntilMs ??= ', replace: 'state.deferCampaignUntilMs = ' },
    ],
  },
];
