// Mutants of membership changes: which configuration is in effect, whose vote counts, and when a node may
// join.

import type { Mutant } from './mutant.js';

const membership = 'raft/membership.ts';
const quorum = 'raft/quorum.ts';
const nextMembers = 'server/members/conf-change.ts';
const clusterView = 'server/cluster/cluster-view.ts';

export const memberMutants: readonly Mutant[] = [
  {
    id: 'M15',
    name: 'a leader changes the configuration before committing an entry in its term',
    test: {
      file: 'test/raft/membership.test.ts',
      name: 'a change waits until the leader has committed an entry in its term (raft-dev, July 2015)',
    },
    edits: [
      {
        file: membership,
        find: 'return isSettled && hasCommittedInTerm(state);',
        replace: 'return isSettled;',
      },
    ],
  },
  {
    id: 'M16',
    name: 'a configuration takes effect when it is committed',
    edits: [
      {
        file: 'raft/configurations.ts',
        find: 'return this.latestEntry.configuration;',
        replace: 'return (this.history[0] as IndexedConfiguration).configuration;',
      },
    ],
  },
  {
    id: 'M17',
    name: 'a truncated configuration is not rolled back',
    test: {
      file: 'test/raft/membership.test.ts',
      name: 'a change is undone when its entry is removed',
    },
    edits: [{ file: membership, find: 'state.configurations.truncateSuffix(firstIndex);', replace: '' }],
  },
  {
    id: 'M18',
    name: 'a joint configuration uses a single quorum of the union',
    test: {
      file: 'test/raft/quorum.test.ts',
      name: 'of a joint configuration needs a majority of each half, not of their union',
    },
    edits: [
      {
        file: quorum,
        find: 'const incoming = majorityResult(configuration.voters, votes);\n',
        replace:
          'const { voters, outgoingVoters = [] } = configuration;\n' +
          '  const union = [...new Set([...voters, ...outgoingVoters])];\n' +
          '  const incoming = majorityResult(union, votes);\n' +
          "  if (incoming !== 'pending') return incoming;\n",
      },
    ],
  },
  {
    id: 'M21',
    name: 'a node campaigns although it knows that it is not a voter',
    test: {
      file: 'test/raft/paper-elections.test.ts',
      name: '§4.2.1: a learner neither campaigns nor counts',
    },
    edits: [
      {
        file: 'raft/configurations.ts',
        find: 'return this.history.some(({ configuration }) => isVoter(configuration, node));',
        replace: 'return this.history.some(({ configuration }) => isVoter(configuration, node) || true);',
      },
    ],
  },
  {
    id: 'MB1',
    name: 'a voter rejects a candidate that is not in its configuration',
    test: {
      file: 'test/raft/paper-elections.test.ts',
      name: '§4.1: votes are granted to a node outside every known configuration, which may be the only one that can lead',
    },
    edits: [
      {
        file: 'raft/receive.ts',
        find: "    case 'preVote':\n    case 'requestVote':\n      return true;\n",
        replace:
          "      return true;\n    case 'preVote':\n    case 'requestVote':\n" +
          '      return isMember(state.configuration, message.from);\n',
      },
    ],
  },
  {
    id: 'MB2',
    name: 'a member under repair waits for the original bootstrap members',
    edits: [
      {
        file: 'server/lifecycle/recovery-wait.ts',
        find: 'voterSets: () => view.voterSets',
        replace: 'voterSets: () => [(view as ClusterView).memberIds]',
      },
    ],
  },
  {
    id: 'MB3',
    name: 'a removal takes effect on the removed node before it is committed',
    edits: [
      {
        file: clusterView,
        find: 'return this.appliedMembers?.removedIds.includes(nodeId) ?? false;',
        replace: 'return this.effectiveMembers?.members.every((member) => member.nodeId !== nodeId) ?? false;',
      },
    ],
  },
  {
    id: 'MB4',
    name: 'in a joint configuration the new majority commits alone',
    edits: [
      {
        file: quorum,
        find: 'return Math.min(incoming, majorityValue(configuration.outgoingVoters, valueOf));',
        replace: 'return incoming;',
      },
    ],
  },
  {
    id: 'MB5',
    name: 'the id of a removed node is reused',
    edits: [{ file: nextMembers, find: ' && !removedIds.includes(name);', replace: ';' }],
  },
  {
    id: 'MB6',
    name: 'a join token admits a second node',
    test: {
      file: 'test/server/members/conf-change.test.ts',
      name: 'starts as a learner under its name, and its token is consumed',
    },
    edits: [
      {
        file: nextMembers,
        find: 'if (used !== undefined && used.nodeId !== existing?.nodeId) {',
        replace: 'if (used?.nodeId === name) {',
      },
    ],
  },
  {
    id: 'MB14',
    name: 'a join token is consumed by a separate entry, after the one that adds its node',
    test: {
      file: 'test/server/members/member-changes.test.ts',
      name: 'is consumed by the entry that adds its node, even if the leader then changes',
    },
    edits: [
      {
        file: nextMembers,
        find: 'usedTokens: token === undefined ? usedTokens : [...usedTokens, { ...token, nodeId }],',
        replace: 'usedTokens,',
      },
      // Repeating the change finds that the node is already a member, and only records its token.
      {
        file: 'server/members/member-changes.ts',
        find: 'this.submit(change, { caller, requestId, buildResponse });',
        replace:
          'this.submit(change, { caller, requestId, buildResponse: () => (this.propose(change), buildResponse()) });',
      },
    ],
  },
  {
    id: 'MB7',
    name: 'a joining learner votes before it has caught up',
    edits: [
      {
        file: 'server/members/auto-promotion.ts',
        find: 'learners.filter(({ nodeId }) => this.catchUpRounds.hasCaughtUp(nodeId));',
        replace: 'learners;',
      },
    ],
  },
  {
    id: 'MB8',
    name: 'a new leader counts a dead member as recently active',
    // A removal probes the voters first, which masks this bug.
    test: {
      file: 'test/sim/member-commands.slow.test.ts',
      name: 'is refused by a new leader if it needs a connected member that has not responded',
    },
    edits: [
      {
        file: 'server/members/member-changes.ts',
        find: 'if (hasResponded && lastContactMs >= sinceMs)',
        replace: 'if (lastContactMs >= sinceMs)',
      },
    ],
  },
  {
    id: 'MB9',
    name: 'an address in the local log overrides the one that members report',
    test: {
      file: 'test/server/addresses.test.ts',
      name: 'a joining node dials the replacement, not the member it replaced',
    },
    edits: [
      {
        file: clusterView,
        find: 'for (const members of [this.effectiveMembers, this.isPeerMembershipNewer ? this.reportedMembers?.members : undefined]) {',
        replace: 'for (const members of [this.effectiveMembers]) {',
      },
    ],
  },
  {
    id: 'MB10',
    name: 'a member that is recovering lost data counts as a voter',
    test: {
      file: 'test/server/members/conf-change.test.ts',
      name: 'is not changed if no majority would remain',
    },
    edits: [
      {
        file: 'server/members/conf-change.ts',
        find: 'if (isCatchingUp(nodeId)) return',
        replace: 'if (false) return',
      },
    ],
  },
  {
    id: 'MB12',
    name: 'a corrupt node in a two-voter cluster waits for a majority of voters',
    test: {
      file: 'test/server/lifecycle/recovery-rule.test.ts',
      name: 'needs half of an even number of members, since one of two knows whom they elected',
    },
    edits: [
      {
        file: 'server/lifecycle/recovery-rule.ts',
        find: 'known.length >= voters.length / 2',
        replace: 'known.length > voters.length / 2',
      },
    ],
  },
];
