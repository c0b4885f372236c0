// The simulator's membership churn scenario. A cluster of one to five nodes grows and shrinks while other
// faults occur. Nodes are moved, lost and replaced (also under the same name while the old process still
// runs), and some requests are duplicated. The final members must converge.

import type { Prng } from '../../../base/prng.js';
import { membersMax } from '../../../server/config/node-config.js';
import { futureFormatLevel } from '../../world/machine/versions.js';
import { familyNames, planFaults } from '../families.js';
import { leaderPlaceholder, type Fault, type MemberJoin, type MemberFault } from '../faults.js';
import type { MachinePlan, Plan } from '../plan.js';

type ChurnScenario = Partial<Plan> & { readonly faults: readonly Fault[] };

/** The cluster has bootstrapped by this time. */
const bootstrapDoneAtMs = 2_000;
/** No change is requested this close to the end of the safety phase. */
const endMarginMs = 1_500;

/**
 * The fault families that may run alongside. Corruption is excluded, because this scenario generates it
 * itself for one founding member.
 */
const compatibleFamilies = familyNames.filter(
  (name) => !['rot', 'storeRot', 'wipe', 'birth', 'rollback'].includes(name),
);

/** The machines that a fault can target. */
interface TargetMachines {
  readonly initialMemberCount: number;
  /** Names of all machines, spare ones last. */
  readonly names: readonly string[];
}

export function membershipChurn(random: Prng, plan: Plan): ChurnScenario {
  const { safetyMs, peerMode, clients } = plan;
  const founders = plan.machines.slice(0, random.pick([1, 1, 2, 3, 3, 3, 3, 5]));
  const count = random.integer(2, Math.min(4, membersMax - founders.length));
  const spares = Array.from({ length: count }, (_, i): MachinePlan => {
    const template = plan.machines[i % plan.machines.length] as MachinePlan;
    return { ...template, name: `s${i + 1}`, clockStartMs: random.integer(0, 1_000_000), startAtMs: 0 };
  });
  const names = [...founders, ...spares].map(({ name }) => name);
  const targets = { initialMemberCount: founders.length, names };
  const families = Array.from({ length: random.pick([0, 1, 1, 2, 3]) }, () => random.pick(compatibleFamilies));
  const hosts = { nodes: names, clients: clients.map(({ name }) => name) };
  const others = planFaults(random, { safetyMs, peerMode, ...hosts, families });
  const isScripted = random.chance(0.25) && founders.length <= 3;
  const isDamaged = founders.length >= 3 && random.chance(0.4);
  const members = isScripted
    ? growAndShrink(random, targets, safetyMs)
    : randomMemberFaults(random, targets, safetyMs, !isDamaged && random.chance(0.4));
  const damages = isDamaged ? planCorruptionFaults(random, targets, safetyMs) : [];
  const changed = random.chance(0.15) ? withMixedVersions(random, founders, spares, safetyMs) : undefined;
  const faults = [...others.faults, ...members, ...damages, ...(changed?.faults ?? [])];
  const isCut = random.chance(0.5);
  return {
    machines: changed?.machines ?? founders,
    spares: changed?.spares ?? spares,
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    // With a short log, a joining node needs a snapshot.
    knobs: isCut ? { ...plan.knobs, snapshotLogEntriesMax: 10, snapshotChunkBytes: 4_096 } : plan.knobs,
  };
}

/** Adds every spare machine, then removes members, sometimes the leader, until one is left. */
function growAndShrink(random: Prng, { initialMemberCount, names }: TargetMachines, safetyMs: number): MemberFault[] {
  const stepMs = (safetyMs - bootstrapDoneAtMs - endMarginMs) / (2 * names.length);
  let atMs = bootstrapDoneAtMs;
  const next = (): number => Math.floor((atMs += random.integer(stepMs / 2, stepMs)));
  const joins = names.slice(initialMemberCount).map((name, i): MemberFault => {
    return { kind: 'join', atMs: next(), node: initialMemberCount + i, name };
  });
  const leaves = names.slice(1).map((_, i): MemberFault => {
    const node = random.chance(0.4) ? leaderPlaceholder.position : i;
    return { kind: 'changeMember', atMs: next(), node, change: 'remove' };
  });
  return [...joins, ...leaves];
}

/** Generates random membership requests, some concurrent and some duplicated. */
function randomMemberFaults(
  random: Prng,
  targets: TargetMachines,
  safetyMs: number,
  hasLosses: boolean,
): MemberFault[] {
  const faults: MemberFault[] = [];
  const meanGapMs = random.pick([300, 1_000, 2_500]);
  let atMs = bootstrapDoneAtMs;
  for (;;) {
    atMs += random.integer(1, 2 * meanGapMs);
    if (atMs >= safetyMs - endMarginMs) return faults;
    const drawn =
      hasLosses && random.chance(0.2) ? loseMachine(random, targets, atMs) : [randomMemberFault(random, targets, atMs)];
    faults.push(...drawn);
    if (random.chance(0.2)) faults.push({ ...(drawn[0] as MemberFault), atMs: atMs + random.integer(0, 200) });
    if (random.chance(0.2)) faults.push(randomMemberFault(random, targets, atMs));
  }
}

function randomMemberFault(random: Prng, targets: TargetMachines, atMs: number): MemberFault {
  const randomNode = (): number => random.integer(0, targets.names.length - 1);
  const node = random.chance(0.3) ? leaderPlaceholder.position : randomNode();
  const sample = random.fraction();
  if (sample < 0.5) return createJoinFault(random, targets, atMs);
  if (sample < 0.75) return { kind: 'changeMember', atMs, node, change: 'remove' };
  if (sample < 0.8) return { kind: 'changeMember', atMs, node, change: 'replace', by: randomNode() };
  return { kind: 'changeMember', atMs, node, change: random.pick(['promote', 'transfer', 'move'] as const) };
}

function createJoinFault(random: Prng, { initialMemberCount, names }: TargetMachines, atMs: number): MemberJoin {
  // Rarely pick a founding machine, which can join only after its removal.
  const node = random.integer(random.chance(0.3) ? 0 : initialMemberCount, names.length - 1);
  const replaces = random.integer(0, names.length - 1);
  const reusesName = random.chance(0.4);
  const name = names[reusesName ? replaces : node] ?? '';
  return {
    kind: 'join',
    atMs,
    node,
    name,
    ...(reusesName || random.chance(0.2) ? { replaces } : {}),
    ...(random.chance(0.1) ? { isLearner: true } : {}),
    ...(random.chance(0.2) ? { sharesToken: true } : {}),
  };
}

/**
 * Corrupts one machine's disk up to three times, usually keeping it down until the membership has changed. A
 * repair waits for every voter, so this is never combined with the loss of a machine.
 */
function planCorruptionFaults(random: Prng, { initialMemberCount }: TargetMachines, safetyMs: number): Fault[] {
  const node = random.integer(0, initialMemberCount - 1);
  return Array.from({ length: random.integer(1, 3) }, (): Fault => {
    const atMs = random.integer(bootstrapDoneAtMs + 500, safetyMs - 3_000);
    const downMs = random.pick([200, 2_000, 5_000]);
    const kind = random.pick(['bitFlip', 'misdirected', 'storeOpen', 'storeValue'] as const);
    return { kind: 'damage', atMs, node, downMs, damage: kind, position: random.fraction() };
  });
}

/** Destroys a machine, and replaces it with a node of the same name on the same or another machine. */
function loseMachine(random: Prng, { initialMemberCount, names }: TargetMachines, atMs: number): MemberFault[] {
  const lost = random.integer(0, names.length - 1);
  const node = random.chance(0.5) ? lost : random.integer(initialMemberCount, names.length - 1);
  const soonMs = atMs + random.integer(100, 1_400);
  return [
    { kind: 'loss', atMs, node: lost },
    { kind: 'join', atMs: soonMs, node, name: names[lost] ?? '', replaces: lost },
  ];
}

/** Starts members on the old version, upgrades them while others join, and requests a format upgrade. */
function withMixedVersions(
  random: Prng,
  founders: readonly MachinePlan[],
  spares: readonly MachinePlan[],
  safetyMs: number,
): Required<Pick<Plan, 'machines' | 'spares' | 'faults'>> {
  const older = futureFormatLevel - 1;
  const begin = (machine: MachinePlan): MachinePlan => {
    return { ...machine, formatLevelMax: random.chance(0.4) ? futureFormatLevel : older };
  };
  const faults = [...founders, ...spares].map((_, node): Fault => {
    const atMs = random.integer(bootstrapDoneAtMs, safetyMs - endMarginMs);
    const downMs = random.integer(50, 500);
    return { kind: 'replaceSoftware', atMs, node, formatLevelMax: futureFormatLevel, downMs };
  });
  for (let atMs = bootstrapDoneAtMs; atMs < safetyMs - 1; atMs += random.integer(500, 3_000)) {
    faults.push({ kind: 'raiseFormat', atMs, level: futureFormatLevel });
  }
  return { machines: founders.map(begin), spares: spares.map(begin), faults };
}
