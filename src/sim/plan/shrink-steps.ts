// The transformations with which the shrinker makes a failing plan (the input of a simulated run) smaller.
// Each returns a valid plan: references to a removed part are removed with it, and indexes are adjusted. No
// fault kind is named here, and nothing here runs a plan.

import { checkCorruptionLimits } from './corruption-limits.js';
import { faultEndMs, findFaultRule } from './fault-rules.js';
import type { HealedQuorumPlan, Fault, Route } from './faults.js';
import type { Knobs, LeaseholderPlan, Plan, WatcherPlan } from './plan.js';
import { defaultReplicationSettings } from './timings.js';

/** Ends the plan's safety phase at `safetyMs`. */
export function truncatePlan(plan: Plan, safetyMs: number): Plan {
  const faults = plan.faults.filter(({ atMs }) => atMs < safetyMs).flatMap((fault) => truncateFault(fault, safetyMs));
  const operations = plan.operations.filter(({ atMs }) => atMs < safetyMs);
  const extras = mapExtraWorkloads(plan, (all) => all.filter(({ atMs }) => atMs < safetyMs));
  return { ...plan, safetyMs, faults, operations, ...extras };
}

/** A workload that runs alongside a client's operations. */
type ExtraWorkload = WatcherPlan | LeaseholderPlan;

/** Applies `change` to the plan's watchers and leaseholders, if it has any. */
function mapExtraWorkloads(
  { watchers, leaseholders }: Plan,
  change: <G extends ExtraWorkload>(extras: readonly G[]) => readonly G[],
): Pick<Plan, 'watchers' | 'leaseholders'> {
  return {
    ...(watchers === undefined ? {} : { watchers: change(watchers) }),
    ...(leaseholders === undefined ? {} : { leaseholders: change(leaseholders) }),
  };
}

/** Truncates the fault at `timeMs`, or drops it if it cannot end early. */
function truncateFault(fault: Fault, timeMs: number): Fault[] {
  const { mayEndEarly } = findFaultRule(fault);
  const endMs = faultEndMs(fault);
  if (endMs === undefined) return [fault];
  if (!mayEndEarly) return endMs < timeMs ? [fault] : [];
  return endMs > timeMs ? [withEndTime(fault, timeMs)] : [fault];
}

function withEndTime(fault: Fault, endMs: number): Fault {
  return { ...fault, [findFaultRule(fault).endField]: endMs } as Fault;
}

/** Removes the client at this index, and everything it does. */
export function withoutClient(plan: Plan, client: number): Plan {
  const name = plan.clients[client]?.name ?? '';
  return {
    ...plan,
    ...mapExtraWorkloads(plan, (extras) =>
      extras
        .filter((extra) => extra.client !== client)
        .map((extra) => ({ ...extra, client: indexAfterRemoval(extra.client, client) })),
    ),
    clients: plan.clients.filter((_, position) => position !== client),
    operations: plan.operations
      .filter((operation) => operation.client !== client)
      .map((operation) => ({ ...operation, client: indexAfterRemoval(operation.client, client) })),
    faults: removeFaultTarget(withoutHost(plan.faults, name), 'client', client),
  };
}

/** The fault fields that hold a machine index. */
const machineIndexFields = ['node', 'replaces', 'by'] as const;

/**
 * Removes the machine (or spare) at this index, and its faults. Returns `undefined` if that leaves no
 * machine, too few healed nodes, or more corruption than the cluster can survive.
 */
export function withoutMachine(plan: Plan, node: number): Plan | undefined {
  const { core: planned, ...rest } = plan;
  const machines = plan.machines.filter((_, position) => position !== node);
  if (machines.length === 0) return undefined;
  const spares = plan.spares?.filter((_, position) => position + plan.machines.length !== node);
  const name = [...plan.machines, ...(plan.spares ?? [])][node]?.name ?? '';
  let faults = withoutHost(plan.faults, name);
  for (const field of machineIndexFields) faults = removeFaultTarget(faults, field, node);
  const core = planned && removeFromHealedQuorum(planned, node);
  if (core !== undefined && 2 * core.nodes.length <= machines.length) return undefined;
  try {
    checkCorruptionLimits(machines.length, faults);
  } catch {
    return undefined;
  }
  const left = { ...rest, machines, faults, ...(spares === undefined ? {} : { spares }) };
  return core === undefined ? left : { ...left, core };
}

function removeFromHealedQuorum({ nodes, others }: HealedQuorumPlan, removed: number): HealedQuorumPlan {
  return {
    nodes: nodes.filter((node) => node !== removed).map((node) => indexAfterRemoval(node, removed)),
    others: others
      .filter(({ node }) => node !== removed)
      .map(({ node, state }) => ({ node: indexAfterRemoval(node, removed), state })),
  };
}

/** The baseline values of the varied settings. */
const defaultSettings: Partial<Knobs> = {
  ...defaultReplicationSettings,
  entryCacheBytesMax: 33_554_432,
  groupBytesMax: 2_097_152,
  groupIntervalMs: 100,
};

const electionKnobs: readonly string[] = ['heartbeatIntervalMs', 'electionTimeoutMsMin', 'electionTimeoutMsMax'];

/** Optional settings, present only when a plan varies them. */
const optionalKnobs = [
  'heartbeatIntervalMs',
  'electionTimeoutMsMin',
  'electionTimeoutMsMax',
  'diskHungMs',
  'startElectionMsMin',
  'snapshotLogEntriesMax',
  'snapshotLogBytesMax',
  'snapshotChunkBytes',
  'cacheBytesMax',
  'leaderLease',
  'certificates',
] as const satisfies readonly (keyof Knobs)[];

/** Each step returns the plans that are simpler than the given one in one respect, if any. */
export const simplifications: readonly ((plan: Plan) => Plan[])[] = [
  simplifyHealedQuorum,
  simplifyNetwork,
  simplifyKnobs,
  simplifyMachines,
  simplifyWatchers,
  dropOneLeaseholder,
  simplifyClients,
  simplifyOperations,
  dropOneStep,
  simplifyRoutes,
  shortenFaults,
];

function simplifyNetwork(plan: Plan): Plan[] {
  const { conditions, peerMode } = plan;
  const calm = { ...conditions, loss: 0, duplication: 0, reordering: 0 };
  const isCalm = conditions.loss + conditions.duplication + conditions.reordering === 0;
  return [
    ...(isCalm ? [] : [{ ...plan, conditions: calm }]),
    ...(peerMode === 'tcp' ? [] : [{ ...plan, peerMode: 'tcp' as const, conditions: calm }]),
  ];
}

/** Heals every node. */
function simplifyHealedQuorum(plan: Plan): Plan[] {
  const { core, ...rest } = plan;
  return core === undefined ? [] : [rest];
}

function simplifyKnobs(plan: Plan): Plan[] {
  const names = Object.keys(defaultSettings) as (keyof Knobs)[];
  const varied = names.filter((name) => plan.knobs[name] !== defaultSettings[name]);
  const present = new Set(optionalKnobs.filter((name) => plan.knobs[name] !== undefined));
  const without = (left: ReadonlySet<string>): Plan => {
    const kept = Object.entries(plan.knobs).filter(([name]) => !left.has(name));
    return { ...plan, knobs: Object.fromEntries(kept) as unknown as Knobs };
  };
  return [
    // The three election timing settings are removed together.
    ...(present.size > 1 ? [without(present)] : []),
    ...(present.has('electionTimeoutMsMin') ? [without(new Set(electionKnobs))] : []),
    ...[...present].filter((name) => !electionKnobs.includes(name)).map((name) => without(new Set([name]))),
    ...varied.map((name) => ({ ...plan, knobs: { ...plan.knobs, [name]: defaultSettings[name] } })),
  ];
}

function simplifyMachines(plan: Plan): Plan[] {
  const plain = { clockRate: 1, eventCostUs: 0, clockReadCostUs: 0, startAtMs: 0 };
  return plan.machines.flatMap((machine, node) => {
    const isPlain = Object.entries(plain).every(([field, value]) =>
      Object.entries(machine).some(([name, own]) => name === field && own === value),
    );
    return isPlain ? [] : [{ ...plan, machines: plan.machines.with(node, { ...machine, ...plain }) }];
  });
}

function dropOneLeaseholder(plan: Plan): Plan[] {
  const { leaseholders = [] } = plan;
  return leaseholders.map((_, at) => ({ ...plan, leaseholders: leaseholders.toSpliced(at, 1) }));
}

/** Removes a watcher, or makes it read immediately and never restart. */
function simplifyWatchers(plan: Plan): Plan[] {
  const { watchers = [] } = plan;
  const fewer = watchers.map((_, at) => ({ ...plan, watchers: watchers.toSpliced(at, 1) }));
  const plain = watchers.flatMap((watcher, at) => {
    if (watcher.readsEveryMs + watcher.restartsEveryMs === 0) return [];
    return [{ ...plan, watchers: watchers.with(at, { ...watcher, readsEveryMs: 0, restartsEveryMs: 0 }) }];
  });
  return [...fewer, ...plain];
}

/** Reduces a client's concurrency to 1, or makes it anonymous. */
function simplifyClients(plan: Plan): Plan[] {
  return plan.clients.flatMap((client, position) => {
    const { user, ...anonymous } = client;
    const plain = [
      ...(client.concurrency === 1 ? [] : [{ ...client, concurrency: 1 }]),
      ...(user === undefined ? [] : [anonymous]),
    ];
    return plain.map((one) => ({ ...plan, clients: plan.clients.with(position, one) }));
  });
}

/** The largest value size that needs no shrinking. */
const shrunkValueBytes = 16;

function simplifyOperations(plan: Plan): Plan[] {
  return plan.operations.flatMap((operation, i) => {
    const { condition, valueBytes, readsFirst } = operation;
    const isPlain = condition === 'any' && valueBytes <= shrunkValueBytes && readsFirst !== true;
    if (isPlain) return [];
    const plain = { ...operation, condition: 'any' as const, valueBytes: shrunkValueBytes };
    const simplest = readsFirst === undefined ? plain : { ...plain, readsFirst: false };
    return [{ ...plan, operations: plan.operations.with(i, simplest) }];
  });
}

/** Removes one step of a transaction, or the transaction if that was its only step. */
function dropOneStep(plan: Plan): Plan[] {
  const { operations } = plan;
  return operations.flatMap((operation, i) => {
    const { steps = [] } = operation;
    return steps.map((_, at) => {
      const left = steps.toSpliced(at, 1);
      const [first] = left;
      const fewer = first && operations.with(i, { ...operation, key: first.key, steps: left });
      return { ...plan, operations: fewer ?? operations.toSpliced(i, 1) };
    });
  });
}

function simplifyRoutes(plan: Plan): Plan[] {
  return simplifyEachFault(plan, dropOneRoute);
}

function shortenFaults(plan: Plan): Plan[] {
  return simplifyEachFault(plan, shorterVariants);
}

function simplifyEachFault(plan: Plan, simplerOf: (fault: Fault) => Fault[]): Plan[] {
  return plan.faults.flatMap((fault, i) =>
    simplerOf(fault).map((plainFault) => ({ ...plan, faults: plan.faults.with(i, plainFault) })),
  );
}

/** Faults with more routes than this are not shrunk route by route. */
const routesTriedMax = 12;

function dropOneRoute(fault: Fault): Fault[] {
  const routes = listRoutes(fault);
  if (routes === undefined || routes.length < 2 || routes.length > routesTriedMax) return [];
  return routes.map((_, i) => ({ ...fault, ways: routes.toSpliced(i, 1) }) as Fault);
}

/** Durations up to this are not shrunk further. */
const shrunkDurationMsMin = 100;

function shorterVariants(fault: Fault): Fault[] {
  const candidates: Fault[] = [];
  const fields: Readonly<Record<string, unknown>> = { ...fault };
  for (const field of findFaultRule(fault).durationFields) {
    const value = fields[field];
    if (typeof value === 'number' && value > shrunkDurationMsMin) {
      candidates.push({ ...fault, [field]: Math.floor(value / 2) });
    }
  }
  const endMs = faultEndMs(fault);
  if (endMs !== undefined && findFaultRule(fault).mayEndEarly && endMs - fault.atMs > shrunkDurationMsMin) {
    candidates.push(withEndTime(fault, fault.atMs + Math.floor((endMs - fault.atMs) / 2)));
  }
  return candidates;
}

/** Removes the routes from and to a host, and drops faults that have none left. */
function withoutHost(faults: readonly Fault[], host: string): Fault[] {
  return faults.flatMap((fault) => {
    const routes = listRoutes(fault);
    if (routes === undefined) return [fault];
    const kept = routes.filter((route) => !route.includes(host));
    if (kept.length === routes.length) return [fault];
    return kept.length === 0 ? [] : [{ ...fault, ways: kept } as Fault];
  });
}

/** Drops the faults of a removed machine or client, and adjusts the indexes of later ones. */
function removeFaultTarget(
  faults: readonly Fault[],
  field: (typeof machineIndexFields)[number] | 'client',
  removed: number,
): Fault[] {
  return faults.flatMap((fault): Fault[] => {
    const position = (fault as Readonly<Record<string, unknown>>)[field];
    if (typeof position !== 'number') return [fault];
    return position === removed ? [] : [{ ...fault, [field]: indexAfterRemoval(position, removed) }];
  });
}

function listRoutes(fault: Fault): readonly Route[] | undefined {
  return 'ways' in fault ? fault.ways : undefined;
}

/** Adjusts an index after another element was removed. */
function indexAfterRemoval(position: number, removed: number): number {
  return position > removed ? position - 1 : position;
}
