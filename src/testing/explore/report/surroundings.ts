// Puts into words the causes of a failure that lie around the user's service: real work, and state that outlives a run.

import { formatCallSite } from '../requests/call-sites.js';
import type { RealWork, RealWorkKind } from '../run/real-work.js';

const wordsByKind: Readonly<Record<RealWorkKind, readonly [what: string, advice: string]>> = {
  threadPool: [
    "Node's thread pool",
    'Use the synchronous form of a function of crypto or zlib, such as scryptSync, or a fake.',
  ],
  files: ['the file system or import()', 'Load files and modules before the search, or use a fake.'],
  timer: [
    'a real timer',
    'A timer function that was stored before the search, as by promisify(setTimeout), stays real. Look it up at each call.',
  ],
  socket: ['a socket', 'Call an application without a socket, and use fakes for partners.'],
  process: ['a child process or a worker thread', 'Use a fake in its place.'],
};

const jestAdvice =
  "With Jest's ES modules, a function that is imported by name from node:timers, node:timers/promises or node:crypto stays real. " +
  'Use the global setTimeout and crypto, or the default import.';

function listJestAdvice(): string[] {
  return process.env['JEST_WORKER_ID'] === undefined ? [] : [jestAdvice];
}

export function describeLikelyCauses(): string {
  const causes =
    'Likely causes are module state that one run leaves to the next, and real I/O, which virtual time does not wait for: ' +
    'sockets, files, import(), or a timer function that was stored before the search began. ' +
    'Create all state inside the scenario, and use fakes for partners.';
  return [causes, ...listJestAdvice()].join('\n');
}

/** A sentence without its full stop. */
export function describeRealWork(works: readonly RealWork[]): string {
  const names = works.map(({ kind, callSite }) => {
    const what = kind === 'timer' && listJestAdvice().length > 0 ? 'a real timer under Jest' : wordsByKind[kind][0];
    return callSite === undefined ? what : `${what} (${formatCallSite(callSite)})`;
  });
  return `The scenario uses ${names.join(' and ')}, which virtual time does not wait for`;
}

export function adviseOnRealWork(works: readonly RealWork[]): string[] {
  return works.flatMap(({ kind }) => [...(kind === 'timer' ? listJestAdvice() : []), wordsByKind[kind][1]]);
}
