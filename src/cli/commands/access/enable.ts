// `kvorum access enable`: turns access control on, and fails unless every member has applied that. Such a member
// serves stale reads without credentials for as long as it is cut off.

import { setTimeout as sleep } from 'node:timers/promises';
import type { KvorumClient } from '../../../client/index.js';
import { Deadline } from '../../deadline.js';
import { omitUndefined } from '../../../client/calls/undefined-fields.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { withClient } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';
import type { AccessChangeFlags } from './shared.js';

/** How long members get to apply the change. */
const applyTimeoutMs = 3_000;
const pollMs = 50;

export async function runEnable(flags: AccessChangeFlags): Promise<void> {
  const deadline = new Deadline(flags.timeout);
  const { version, pendingMembers } = await withClient(flags, async (client) => {
    const enabled = await client.access.enable(omitUndefined({ ifVersion: flags.ifVersion }));
    return { ...enabled, pendingMembers: await findLaggingMembers(client, deadline) };
  });
  await (flags.json ? writeJson({ version, pendingMembers }) : writeLine(`access control is on (version ${version})`));
  if (pendingMembers.length === 0) return;
  throw new NonZeroResultError(
    'unavailable',
    `access control is on, but not confirmed by ${pendingMembers.join(', ')}. Until it catches up, such a member serves serializable reads of its old data without credentials. Reconnect or remove it, and run this command again`,
  );
}

/** The members that do not report, within `applyTimeoutMs`, that they have applied every write completed so far. */
async function findLaggingMembers(client: KvorumClient, deadline: Deadline): Promise<string[]> {
  const endMs = performance.now() + Math.min(applyTimeoutMs, deadline.leftMs);
  const confirmed = new Set<string>();
  let targetIndex: number | undefined;
  for (;;) {
    const { nodes, leader } = await client.status({ timeoutMs: deadline.leftMs });
    // The node that responded to the change has applied it, so the highest index of all includes the change.
    if (leader !== undefined) targetIndex ??= Math.max(...nodes.map(({ commitIndex = 0 }) => commitIndex));
    for (const { id, appliedIndex = -1 } of nodes) if (appliedIndex >= (targetIndex ?? Infinity)) confirmed.add(id);
    const pending = nodes.map(({ id }) => id).filter((id) => !confirmed.has(id));
    if (pending.length === 0 || performance.now() >= endMs) return pending;
    await sleep(pollMs);
  }
}
