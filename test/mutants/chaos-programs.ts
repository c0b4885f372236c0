// Mutants of the rules for the user's programs in a chaos run.

import type { Mutant } from './mutant.js';

const file = 'test/chaos/programs.test.ts';
const leaseFile = 'test/chaos/lease-faults.test.ts';

export const chaosProgramMutants: readonly Mutant[] = [
  {
    id: 'CS1',
    name: 'nodes advertise addresses that bypass the faults',
    test: { file, name: 'a node advertises only proxies, also for a replacement member' },
    edits: [
      { file: 'server/cluster/cluster-view.ts', find: 'this.proxyForClients(nodeId) ?? address', replace: 'address' },
    ],
  },
  {
    id: 'CS2',
    name: 'the advertised proxies have no faults',
    test: { file: 'test/chaos/proxy.e2e.test.ts', name: 'an advertised proxy has the faults of every program' },
    edits: [
      { file: 'chaos/links.ts', find: 'from === sharedProgramDialerId ? this.programIds : [from]', replace: '[from]' },
    ],
  },
  {
    id: 'CS3',
    name: 'a failed program hides a violation by kvorum',
    test: { file, name: 'a violation by kvorum takes precedence over a failed program' },
    edits: [
      {
        file: 'chaos/verdict.ts',
        find: "checks.length === 0 || result === 'violated'",
        replace: 'checks.length === 0',
      },
    ],
  },
  {
    id: 'CS4',
    name: 'the daemons of a service outlive it',
    test: { file: 'test/chaos/user-programs.e2e.test.ts', name: 'the end of the run leaves none, even if paused' },
    edits: [
      {
        file: 'local/children/supervisor.ts',
        find: 'this.#includesDaemons = isIsolated;',
        replace: 'this.#includesDaemons = false;',
      },
    ],
  },
  {
    id: 'CS5',
    name: 'programs that never connected pass',
    test: { file, name: 'fails the run if no command or service connected: case 0' },
    edits: [{ file: 'chaos/program-check.ts', find: 'connections > 0', replace: 'connections >= 0' }],
  },
  {
    id: 'CS6',
    name: 'faults hit the nodes while a lease is outlasted',
    test: {
      file: leaseFile,
      name: 'is paused and cut off beyond its expiry, with no other fault meanwhile: seed 1',
    },
    edits: [{ file: 'chaos/faults/lease-faults.ts', find: 'if (this.isActive) return true;', replace: '' }],
  },
  {
    id: 'CS7',
    name: 'a service that only waits for the lock is paused in place of its holder',
    test: { file: leaseFile, name: 'a contender holds a lock only from the moment at which the earlier one leaves' },
    edits: [
      { file: 'chaos/program-leases.ts', find: 'if (contenders.size > 0) holding.sinceNs = undefined;', replace: '' },
    ],
  },
  {
    id: 'CS8',
    name: 'a pause ends with the shortest lease of a service',
    test: { file: leaseFile, name: 'stays paused until the longest of its leases has expired: seed 3' },
    edits: [{ file: 'chaos/faults/lease-faults.ts', find: " && (result !== 'expired' || !isAnyHeld)", replace: '' }],
  },
  {
    id: 'CS9',
    name: 'the long pause ignores how long the lock is usually held',
    test: { file: leaseFile, name: 'is paused a quarter into a critical section of 1600 ms' },
    edits: [
      {
        file: 'chaos/faults/lease-faults.ts',
        find: 'usualMs * pauseDelayShare',
        replace: 'usualMs',
      },
    ],
  },
  {
    id: 'CS10',
    name: 'the expiry of a lock that a killed service left behind counts as a test',
    test: {
      file: leaseFile,
      name: 'is not mistaken for the holder of a lock that was granted after its previous process exited',
    },
    edits: [
      { file: 'chaos/faults/lease-faults.ts', find: 'lateRequestMsMax = 10_000', replace: 'lateRequestMsMax = 0' },
    ],
  },
];
