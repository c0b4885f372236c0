// Validates the arguments of the test cluster's methods. Each check returns the normalized value, or throws
// INVALID_ARGUMENT with the given value and what is allowed.

import type { KvorumError } from '../../base/errors.js';
import { checkBooleanOption, copyOptions, describeArgument, invalidArgumentError } from '../../client/arguments.js';
import { membersMax } from '../../server/config/node-config.js';
import { addedRoundTripMsMax } from '../../server/config/round-trips.js';
import { timeoutMsMax } from '../../wire/limits.js';
import { isNodeId, nodeIdRuleText } from '../../wire/node-id.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import { testDefaults } from './defaults.js';
import type { SkipOptions, TestClientOptions, TestClusterOptions } from './types.js';

export const clientsMax = 100;
export const seedMax = 0xffff_ffff;
/** Ten years. */
const skipMsMax = 315_576_000_000;

export function checkInteger(value: unknown, name: string, min: number, max: number, fallback: number): number {
  if (value === undefined) return fallback;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw invalidArgumentError(`${name} must be an integer ${min} .. ${max}, not ${describeArgument(value)}`);
}

export function checkClusterOptions(options: TestClusterOptions): {
  readonly nodes: number;
  readonly seed: number;
  readonly roundTripMs: number;
  readonly isRealTime: boolean;
  readonly productionHistory: boolean;
  /** `undefined` for the real date. */
  readonly startDateMs: number | undefined;
} {
  copyOptions(options, 'testCluster', ['nodes', 'seed', 'roundTripMs', 'time', 'startDate', 'history']);
  const { time = 'virtual', history = testDefaults.history } = options;
  if (!['virtual', 'real'].includes(time)) {
    throw invalidArgumentError(`time must be 'virtual' or 'real', not ${describeArgument(time)}`);
  }
  if (!['short', 'production'].includes(history)) {
    throw invalidArgumentError(`history must be 'short' or 'production', not ${describeArgument(history)}`);
  }
  const defaultStartMs = time === 'real' ? undefined : testDefaults.clusterStartMs;
  return {
    productionHistory: history === 'production',
    isRealTime: time === 'real',
    startDateMs: options.startDate === undefined ? defaultStartMs : checkStartDate(options.startDate),
    nodes: checkInteger(options.nodes, 'nodes', 1, membersMax, 3),
    seed: checkInteger(options.seed, 'seed', 0, seedMax, 1),
    roundTripMs: checkInteger(options.roundTripMs, 'roundTripMs', 0, addedRoundTripMsMax, 0),
  };
}

export function checkStartDate(date: unknown): number {
  const timeMs = date instanceof Date ? date.getTime() : date;
  if (typeof timeMs === 'number' && timeMs >= 0 && timeMs < Date.UTC(2200, 0)) return Math.floor(timeMs);
  throw invalidArgumentError(
    `startDate must be a Date or Unix milliseconds in the years 1970 to 2199, not ${describeArgument(timeMs)}`,
  );
}

/**
 * Returns the name for a new client. `taken` lists all host names, and `count` is the number of clients so
 * far.
 */
export function chooseClientName(options: TestClientOptions, taken: readonly string[], count: number): string {
  copyOptions(options, 'client', ['name', 'timeoutMs', 'limits', 'token']);
  if (options.token !== undefined && typeof options.token !== 'string')
    throw invalidArgumentError('token must be text');
  if (count >= clientsMax) {
    throw invalidArgumentError(`a test cluster has at most ${clientsMax} clients; use one for several calls`);
  }
  const { name } = options;
  if (name === undefined) {
    let number = count + 1;
    while (taken.includes(`c${number}`)) number++;
    return `c${number}`;
  }
  if (typeof name !== 'string' || !isNodeId(name)) {
    throw invalidArgumentError(`name must be ${nodeIdRuleText}, not ${describeArgument(name)}`);
  }
  if (!taken.includes(name)) return name;
  throw invalidArgumentError(`a host named ${name} already exists; the names in use are ${taken.join(', ')}`);
}

export function checkNode(node: unknown, machines: readonly Machine[]): Machine {
  const machine = machines.find(({ name }) => name === node);
  if (machine !== undefined) return machine;
  const names = machines.map(({ name }) => name).join(', ');
  if (node !== undefined)
    throw invalidArgumentError(`there is no node ${describeArgument(node)}; the nodes are ${names}`);
  throw invalidArgumentError(
    `undefined is not a node; the nodes are ${names}. If the cluster has no leader yet, wait for one: await c.waitFor(() => c.leader)`,
  );
}

function checkHost(host: unknown, hosts: readonly string[]): void {
  if (typeof host === 'string' && hosts.includes(host)) return;
  throw invalidArgumentError(
    `there is no host ${describeArgument(host)}; the nodes and clients are ${hosts.join(', ')}`,
  );
}

/** Requires at least two groups, with no host in more than one. */
export function checkPartitionGroups(groups: readonly (readonly string[])[], hosts: readonly string[]): void {
  if (groups.length < 2 || groups.some((group) => !Array.isArray(group))) {
    throw invalidArgumentError(`partition takes at least two groups of names, for example (['n1'], ['n2', 'n3'])`);
  }
  const seen = new Set<string>();
  for (const host of groups.flat()) {
    checkHost(host, hosts);
    if (seen.has(host)) throw invalidArgumentError(`${host} is named twice; a host can be in only one group`);
    seen.add(host);
  }
}

export function checkRoute(from: unknown, to: unknown, hosts: readonly string[]): void {
  checkHost(from, hosts);
  checkHost(to, hosts);
  if (from === to)
    throw invalidArgumentError(`cannot cut ${describeArgument(from)} off from itself; name two different hosts`);
}

/** Requires an array of backup chunks. */
export function checkBackupChunks(backup: unknown): readonly Uint8Array[] {
  if (Array.isArray(backup) && backup.every((piece) => piece instanceof Uint8Array)) return backup;
  throw invalidArgumentError(
    `restore takes an array of backup chunks, not ${describeArgument(backup)}: const backup = []; for await (const chunk of await kv.backup()) backup.push(chunk)`,
  );
}

/** Virtual milliseconds. */
export function checkDuration(ms: unknown): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= timeoutMsMax) return ms;
  throw invalidArgumentError(`advance takes 0 .. ${timeoutMsMax} ms, not ${describeArgument(ms)}`);
}

export function checkSkipMs(ms: unknown): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= skipMsMax) return ms;
  throw invalidArgumentError(`skip takes 0 .. ${skipMsMax} ms (ten years), not ${describeArgument(ms)}`);
}

export function checkSkipOptions(options: SkipOptions): { readonly expireTtls: boolean } {
  copyOptions(options, 'skip', ['expireTtls']);
  return { expireTtls: checkBooleanOption(options.expireTtls, 'expireTtls') };
}

export function checkCondition(condition: unknown): void {
  if (typeof condition === 'function') return;
  throw invalidArgumentError(`waitFor takes a function that returns the condition, not ${describeArgument(condition)}`);
}

/** The error for an action that the node's current state does not allow. */
export function wrongStateError(node: string, state: string, action: string, advice: string): KvorumError {
  return invalidArgumentError(`cannot ${action} ${node}: it is ${state}; ${advice}`);
}
