// Checks that a simulation plan (the machines, clients and faults of one run) read from a file is consistent:
// indexes and names must exist, times must be in order, and corruption must be survivable. Field types must
// already have been checked. No fault kind is named here, so a new kind needs no change.

import { checkCorruptionLimits } from './corruption-limits.js';
import { faultEndMs, findFaultRule } from './fault-rules.js';
import { followersPlaceholder, leaderPlaceholder, type HealedQuorumPlan, type Route } from './faults.js';
import { reject } from './file-validators.js';
import type { Plan, PlannedOperation } from './plan.js';

/** Throws INVALID_ARGUMENT for the first inconsistency. */
export function checkReferences(plan: Plan): void {
  const { clients, watchers = [], leaseholders = [], operations, faults, core } = plan;
  const machines = [...plan.machines, ...(plan.spares ?? [])];
  if (plan.machines.length === 0) reject('machines', 'is empty, but a cluster needs at least one node');
  const hosts = [...machines, ...clients].map(({ name }) => name);
  for (const [i, name] of hosts.entries()) {
    const where = i < machines.length ? `machines[${i}]` : `clients[${i - machines.length}]`;
    if (hosts.indexOf(name) < i) reject(`${where}.name`, `is ${JSON.stringify(name)}, which is already in use`);
  }
  checkOrder(operations, 'operations');
  for (const [i, operation] of operations.entries()) {
    checkIndex(operation.client, clients.length, 0, `operations[${i}].client`);
    checkSteps(operation, `operations[${i}]`);
  }
  for (const [i, { client }] of leaseholders.entries()) {
    checkIndex(client, clients.length, 0, `leaseholders[${i}].client`);
  }
  for (const [i, { client }] of watchers.entries()) {
    checkIndex(client, clients.length, 0, `watchers[${i}].client`);
  }
  checkOrder(faults, 'faults');
  const known = new Set([...hosts, leaderPlaceholder.name, followersPlaceholder]);
  for (const [i, fault] of faults.entries()) {
    const fields: Readonly<Record<string, unknown>> = { ...fault };
    const where = `faults[${i}]`;
    const endMs = faultEndMs(fault);
    if (endMs !== undefined && endMs < fault.atMs) {
      reject(
        `${where}.${findFaultRule(fault).endField}`,
        `is ${endMs}, which is earlier than the fault's start time (atMs ${fault.atMs})`,
      );
    }
    if ('node' in fault) {
      checkIndex(fault.node, machines.length, leaderPlaceholder.position, `${where}.node`);
    }
    for (const field of ['replaces', 'by']) {
      const position = fields[field];
      if (typeof position === 'number') checkIndex(position, machines.length, 0, `${where}.${field}`);
    }
    if (typeof fields['client'] === 'number') {
      checkIndex(fields['client'], clients.length, 0, `${where}.client`);
    }
    if (Array.isArray(fields['ways'])) checkRoutes(fields['ways'] as Route[], known, `${where}.ways`);
  }
  if (core !== undefined) checkHealedQuorum(core, plan.machines.length);
  checkCorruptionLimits(plan.machines.length, faults);
}

/** Checks that a transaction has executable steps, and that other operations have none. */
function checkSteps({ kind, key, steps = [], readsFirst }: PlannedOperation, where: string): void {
  if ((kind === 'transaction') !== steps.length > 0) {
    reject(
      `${where}.steps`,
      `has ${steps.length} items for a ${kind}: a transaction needs at least one step, and other operations take none`,
    );
  }
  if (kind === 'transaction' && !steps.some((step) => step.key === key)) {
    reject(`${where}.key`, `is ${JSON.stringify(key)}, but no step of the transaction uses that key`);
  }
  for (const [i, { op, key: ofStep }] of steps.entries()) {
    const again = steps.findIndex((step) => step.key === ofStep);
    const isSet = op === 'add' || op === 'set';
    // Steps on a set may repeat its name, because each member is stored under a separate key.
    if (again < i && !isSet) reject(`${where}.steps[${i}].key`, 'repeats the key of an earlier step');
    if (isSet && readsFirst === true)
      reject(`${where}.readsFirst`, 'is true, which is not allowed when a step operates on a set');
  }
}

/** Checks that each machine is listed once, and that the nodes healed at the end are a majority. */
function checkHealedQuorum({ nodes, others }: HealedQuorumPlan, machines: number): void {
  const positions = [...nodes, ...others.map(({ node }) => node)].sort((a, b) => a - b);
  if (positions.length !== machines || positions.some((position, i) => position !== i)) {
    reject(
      'core',
      `must list each machine index from 0 to ${machines - 1} exactly once, in either "nodes" or "others"`,
    );
  }
  if (2 * nodes.length <= machines) {
    reject('core.nodes', `lists ${nodes.length} of ${machines} machines, but must list a majority`);
  }
}

function checkOrder(timed: readonly { readonly atMs: number }[], where: string): void {
  let previousMs = 0;
  for (const [i, { atMs }] of timed.entries()) {
    if (atMs < previousMs) reject(`${where}[${i}].atMs`, `is ${atMs}, earlier than the previous item at ${previousMs}`);
    previousMs = atMs;
  }
}

function checkIndex(position: number, length: number, min: number, where: string): void {
  if (position >= min && position < length) return;
  reject(where, `is ${position}, but must be an index from ${min} to ${length - 1}`);
}

function checkRoutes(routes: readonly Route[], known: ReadonlySet<string>, where: string): void {
  for (const [i, route] of routes.entries()) {
    const unknown = route.find((host) => !known.has(host));
    if (unknown !== undefined) {
      reject(`${where}[${i}]`, `names ${JSON.stringify(unknown)}; the hosts are ${[...known].join(', ')}`);
    }
  }
}
