// Chaos reports of fixed runs, for tests of their HTML and for tests in a browser.

import { renderReport } from '../../src/chaos/report/report.js';
import type { ChaosEvidence } from '../../src/chaos/run.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { evidence, loadFromNs, operation, staleOperations } from './evidence.js';

export const report = (part: Partial<ChaosEvidence> = {}): string => {
  const all = evidence(part);
  return renderReport(all, evaluateRun(all));
};

export const script = `document.title='broken'`;
export const hostile = `"><img src=x onerror="${script}"></script><script>${script}</script>\u202e`;

/** A run that uses `text` for every untrusted string. Node names get distinct suffixes. */
export function runWithText(text: string): Partial<ChaosEvidence> {
  const node = (id: string): string => `${text}${id}`;
  const { statePeriods, leadershipPeriods, faults } = evidence();
  const put = operation('c1.1', { op: 'put', k: text, v: text }, 7_100, 5, { st: 'ok', rev: 5 });
  const get = operation('c1.2', { op: 'get', k: text }, 7_200, 5, { st: 'ok', v: null, ver: 0 });
  return {
    operations: [...staleOperations(), put, get],
    statePeriods: statePeriods.map((phase) => ({ ...phase, node: node(phase.node), state: text })),
    leadershipPeriods: leadershipPeriods.map((led) => ({ ...led, node: node(led.node) })),
    faults: faults.map((one) => ({ ...one, nodes: one.nodes.map(node), pairs: [], words: text })),
    warnings: [{ node: node('n1'), message: text, fromNs: loadFromNs, toNs: loadFromNs + 2e9 }],
    observerProblems: [text],
    unexpectedExits: [{ nodeId: node('n1'), exitDescription: text, lastLogLine: text }],
    convergence: { kind: 'not', reason: text },
    loadFailure: text,
  };
}
