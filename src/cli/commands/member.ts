// `kvorum member`: lists and changes the cluster's membership. A new node adds itself with `kvorum start
// --join` and a token from `member token`.

import type { Command } from 'commander';
import type { ClusterMember } from '../../client/index.js';
import { resolveMemberId, findMemberByName, resolveReplacedMemberId } from '../../client/members/names.js';
import { acceptsConnections } from '../reachability.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import { addClientFlags, durationOption, withClient, type ClientFlags } from '../terminal/options.js';
import { fitColumns, outputWidth, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { addCheckRolloutCommand } from './member-rollout.js';

/**
 * The minimum timeout of a membership change, which waits for earlier changes and for the newest member to
 * catch up.
 */
const changeTimeoutMs = 30_000;
const connectTimeoutMs = 1_000;

export function addMemberCommands(program: Command): void {
  const member = program
    .command('member')
    .description('list and change the members of a cluster; a new node joins with `kvorum start --join`');
  addListCommand(member);
  addTokenCommand(member);
  addChangeCommand(member, 'promote', 'promote a learner to voter now, even if that makes the number of voters even');
  addReplaceCommand(member);
  addChangeCommand(member, 'remove', 'remove a member permanently; the node stops, and its data can no longer be used');
  addChangeCommand(member, 'transfer', 'transfer leadership to another member');
  addMoveCommand(member);
  addCheckRolloutCommand(member);
}

function addListCommand(member: Command): void {
  addClientFlags(member.command('list'))
    .description('list the members as the leader sees them')
    .action(async (flags: ClientFlags) => {
      const members = await withClient(flags, (client) => client.members.list({ timeoutMs: flags.timeout }));
      if (flags.json) await writeJson(members);
      else for (const line of memberLines(members)) await writeLine(line);
    });
}

/** Formats the members as a table. */
export function memberLines(members: readonly ClusterMember[]): string[] {
  const rows = members.map(({ id, address, role, isLeader, entriesBehind, trouble }) => {
    const behind = isLeader ? '' : String(entriesBehind);
    return [id, address, isLeader ? `${role}, leads` : role, behind, trouble];
  });
  return fitColumns([['member', 'address', 'role', 'entries behind', ''], ...rows], [3], outputWidth());
}

interface TokenFlags {
  readonly dataDir: string;
  readonly ttl: number;
  readonly json?: boolean;
}

function addTokenCommand(member: Command): void {
  member
    .command('token')
    .description('print a secret token that lets one node join with `kvorum start --join`')
    .requiredOption('--data-dir <directory>', 'data directory of a member that runs on this machine')
    .addOption(durationOption('--ttl <time>', 'how long the token is valid').default(3_600_000, '1h'))
    .option('--json', 'print JSON: one document, or one line per record')
    .action(async ({ dataDir, ttl, json }: TokenFlags) => {
      const { makeJoinToken } = await import('../../server/local-data-dir.js');
      const token = makeJoinToken(dataDir, ttl);
      if (json) await writeJson({ token, ttlMs: ttl });
      else await writeLine(token);
    });
}

function addChangeCommand(member: Command, name: 'promote' | 'remove' | 'transfer', description: string): void {
  addClientFlags(member.command(name))
    .description(description)
    .argument('<id>', "the member's ID, as printed by list")
    .action((id: string, flags: ClientFlags) =>
      changeMembers(flags, { [name]: id }, async (client, before, options) => {
        await client.members[name](resolveMemberId(before, id), options);
        return explainNoOpChange(name, id, findMemberByName(before, id));
      }),
    );
}

/**
 * Explains why a change that the leader accepted had no effect. `member` is the node's state before the
 * change. Returns `undefined` if the change had an effect.
 */
function explainNoOpChange(
  name: 'promote' | 'remove' | 'transfer',
  id: string,
  member: ClusterMember | undefined,
): string | undefined {
  if (name === 'remove') return member === undefined ? `node ${id} was removed earlier` : undefined;
  if (name === 'promote') return member?.role === 'voter' ? `node ${member.id} is a voter already` : undefined;
  return member?.isLeader === true ? `node ${member.id} is the leader already` : undefined;
}

function addReplaceCommand(member: Command): void {
  addClientFlags(member.command('replace'))
    .description('replace a member with a node that has joined, in one step')
    .argument('<id>', 'the member to remove')
    .argument('<by>', 'the node that replaces it')
    .action((id: string, by: string, flags: ClientFlags) =>
      changeMembers(flags, { replace: id, by }, async (client, before, options) => {
        const byId = resolveMemberId(before, by);
        const oldId = resolveReplacedMemberId(before, id, byId);
        await client.members.replace(oldId, byId, options);
        return before.some((other) => other.id === oldId) ? undefined : `node ${id} was removed earlier`;
      }),
    );
}

function addMoveCommand(member: Command): void {
  addClientFlags(member.command('move'))
    .alias('address')
    .description('change the address of a member')
    .argument('<id>', "the member's ID, as printed by list")
    .argument('<address>', 'host:port')
    .action((id: string, address: string, flags: ClientFlags) =>
      changeMembers(flags, { move: id, address }, async (client, before, options) => {
        await client.members.move(resolveMemberId(before, id), address, options);
        const moved = findMemberByName(before, id);
        if (moved?.address === address) return `node ${moved.id} is at ${address} already`;
        if (!(await acceptsConnections(address, connectTimeoutMs))) {
          printMessage(
            `warning: nothing answers at ${address} from this machine, and ${id} is unavailable until it runs there: start it with --address ${address}, or correct the address with another move`,
          );
        }
        return undefined;
      }),
    );
}

type Client = Parameters<Parameters<typeof withClient>[1]>[0];

/**
 * Runs a membership change and prints the resulting members. `make` receives the members before the change
 * and performs it. If the change had no effect, `make` returns the reason.
 */
async function changeMembers(
  flags: ClientFlags,
  done: Readonly<Record<string, string>>,
  make: (
    client: Client,
    before: readonly ClusterMember[],
    options: { readonly timeoutMs: number },
  ) => Promise<string | undefined>,
): Promise<void> {
  const timeoutMs = Math.max(flags.timeout, changeTimeoutMs);
  const members = await withClient(flags, async (client) => {
    const unchanged = await make(client, await client.members.list({ timeoutMs }), { timeoutMs });
    if (unchanged !== undefined) throw new NonZeroResultError('conflict', `nothing to do: ${unchanged}`);
    return client.members.list({ timeoutMs });
  });
  if (flags.json) await writeJson({ done, members });
  else for (const line of memberLines(members)) await writeLine(line);
}
