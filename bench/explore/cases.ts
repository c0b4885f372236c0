// The cases of the benchmark of `explore`: each bug of the sample services, and each service without a bug.

import { faultKinds } from '../../src/testing/explore/plan.js';
import { explore, type ExploreOptions, type FaultKind, type Scenario } from '../../src/testing/index.js';
import { services } from './services/index.js';

export interface Case {
  readonly name: string;
  readonly hasBug: boolean;
  readonly scenario: Scenario;
}

export interface CaseResult {
  /** A bug counts as found only if a fault has exposed it, unless it is one of `bugsWithoutFault`. */
  readonly isRight: boolean;
  /** The runs until the first failure, or of the whole search. */
  readonly runs: number;
  /** The story of the failure, or the summary of the pass. */
  readonly text: string;
}

/** The kinds of fault that expose each bug, if they are not just `crashAfter`. */
const neededKindsByBug: Readonly<Record<string, readonly FaultKind[]>> = {
  'fresh-idempotency-key': ['crashBefore'],
  'stale-read': ['lag'],
  'error-as-not-found': ['cutOff'],
  'unguarded-write': ['freeze'],
  'no-fencing-token': ['freeze', 'crashBefore'],
  'cleanup-after-unknown-commit': ['noResponse'],
  'inconclusive-commit-check': ['noResponse'],
  'resync-keeps-deleted': ['compaction'],
  'compaction-not-handled': ['compaction'],
  'campaign-once': ['freeze'],
  'register-once': ['freeze'],
  'mail-error-swallowed': ['partnerError'],
  'no-clock-leeway': ['clockSkew'],
  'rejection-cached': ['partnerError', 'stickyCaller'],
  'webhook-error-swallowed': ['cutOff'],
};

/** The bugs that the default settings miss, with the option that finds each. */
const optionsByBug: Readonly<Record<string, ExploreOptions>> = {
  'no-clock-leeway': { include: ['clockSkew'] },
};

/** The bugs that the calls of their scenario expose even in the run without faults, at least with some seeds. */
const bugsWithoutFault: ReadonlySet<string> = new Set([
  'duplicate-signup',
  'session-cached-per-process',
  'session-resurrected',
  'webhook-out-of-order',
  'coupon-over-limit',
  'credits-overspent',
  'job-before-commit',
]);

/** Leaves out the kinds of fault that a bug does not need, which makes its search several times shorter. */
export function narrowOptions({ name, hasBug }: Case): ExploreOptions {
  const needed = neededKindsByBug[name] ?? ['crashAfter'];
  return hasBug ? { exclude: faultKinds.filter((kind) => !needed.includes(kind)) } : {};
}

export const cases: readonly Case[] = [
  ...services.flatMap((service) =>
    service.bugs.map(({ id }) => ({ name: id, hasBug: true, scenario: service.scenario(id) })),
  ),
  ...services.map((service) => ({ name: service.name, hasBug: false, scenario: service.scenario() })),
];

export async function searchCase({ name, hasBug, scenario }: Case, options: ExploreOptions): Promise<CaseResult> {
  try {
    const { runs, summary } = await explore(scenario, {
      startDate: Date.UTC(2023, 10, 14, 22, 13, 20),
      ...optionsByBug[name],
      ...options,
      log: () => undefined,
    });
    return { isRight: !hasBug, runs, text: summary };
  } catch (error) {
    const { message } = error as Error;
    if (bugsWithoutFault.has(name) && message.startsWith('The scenario fails without any fault')) {
      return { isRight: true, runs: 1, text: message };
    }
    const runs = Number(/^Run (\d+) (fails|hangs) with/.exec(message)?.[1] ?? 0);
    return { isRight: hasBug && runs > 0, runs, text: message };
  }
}
