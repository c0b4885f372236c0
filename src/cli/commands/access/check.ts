// `kvorum access check`: lists the recent callers that would be denied once access control is enabled. Each
// node knows only its own callers, so every member is queried.

import { KvorumError, type AccessUnknownCaller } from '../../../client/index.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { withClient, type ClientFlags } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';

export interface CheckFlags extends ClientFlags {
  /** Milliseconds. */
  readonly since: number;
}

interface UnknownCallersOnNode {
  readonly id: string;
  readonly callers: readonly AccessUnknownCaller[];
  readonly error?: string;
}

interface MergedUnknownCaller extends AccessUnknownCaller {
  readonly nodes: readonly string[];
}

export async function runCheck(flags: CheckFlags): Promise<void> {
  const [{ isEnabled, users }, members] = await withClient(flags, (client) =>
    Promise.all([client.access.table(), client.members.list()]),
  );
  const results = await Promise.all(members.map(({ id, address }) => queryNode(flags, id, address)));
  const callers = mergeCallers(results, flags.since);
  const unreachable = results.flatMap(({ id, error }) => (error === undefined ? [] : [{ id, error }]));
  const rootUsers = users.filter(({ roles }) => roles.includes('root')).map(({ name }) => name);
  if (flags.json) {
    const unknownCallers = callers.map((caller) => ({ ...caller, user: caller.user ?? null }));
    await writeJson({ isEnabled, rootUsers, unknownCallers, unreachable });
  } else {
    await writeLine(`access control is ${isEnabled ? 'on' : 'off'}; root users: ${rootUsers.join(', ') || 'none'}`);
    for (const caller of callers) await writeLine(describeCaller(caller));
    for (const { id, error } of unreachable) await writeLine(`cannot ask ${id}: ${error}`);
  }
  if (callers.length > 0)
    throw new NonZeroResultError(
      'failure',
      'clients that match no user are denied while access control is on; create users for them or give them tokens',
    );
  if (rootUsers.length === 0)
    throw new NonZeroResultError(
      'failure',
      'there is no root user; create one with kvorum access user put NAME --role root',
    );
  if (unreachable.length > 0)
    throw new NonZeroResultError('unavailable', 'the check is incomplete, because not every member responded');
  if (!flags.json) await writeLine('every recent caller has a user');
}

async function queryNode(flags: CheckFlags, id: string, address: string): Promise<UnknownCallersOnNode> {
  const scheme = flags.endpoints.some((endpoint) => endpoint.startsWith('wss://')) ? 'wss://' : '';
  const alone = { ...flags, endpoints: [`${scheme}${address}`] };
  try {
    const callers = await withClient(alone, ({ access }) => access.unknownCallers(), { endpointsOnly: true });
    return { id, callers };
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return { id, callers: [], error: error.message };
  }
}

function mergeCallers(results: readonly UnknownCallersOnNode[], sinceMs: number): MergedUnknownCaller[] {
  const merged = new Map<string, MergedUnknownCaller>();
  for (const { id, callers } of results) {
    for (const caller of callers.filter(({ idleMs }) => idleMs <= sinceMs)) {
      const { idleMs = Infinity, nodes = [] } = merged.get(caller.principal) ?? {};
      merged.set(caller.principal, {
        ...caller,
        idleMs: Math.min(idleMs, caller.idleMs),
        nodes: [...nodes, id],
      });
    }
  }
  return [...merged.values()].sort((a, b) => a.idleMs - b.idleMs);
}

function describeCaller({ principal, user, idleMs, nodes }: MergedUnknownCaller): string {
  return `no user for ${user ?? principal}: last seen ${Math.round(idleMs / 1_000)}s ago (${nodes.join(', ')})`;
}
