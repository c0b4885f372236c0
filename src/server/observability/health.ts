// Computes a node's view of the cluster's health for `status` and the metrics: which members are available,
// how many more voters may fail, and whether there is space for writes. The definition of an available member is
// in server/replica/availability/availability.ts.

import type { NodeId } from '../../base/env.js';
import { countToleratedFailures, type MissingLink } from '../../base/failure-tolerance.js';
import type { NodeHealth, NodePlacement } from '../../wire/clients/status.js';
import type { SpaceShortageKind } from '../../wire/clients/warnings.js';
import type { Availability, MemberAvailability } from '../replica/availability/availability.js';
import type { ReplicaContext } from '../replica/context.js';
import type { SpaceManager } from '../space/manager.js';
import type { StoreQuota } from '../resources/store-quota.js';

type HealthContext = Pick<ReplicaContext, 'raft' | 'view'>;

/** The health that a node sends to clients, and what only the node itself uses. */
export interface LocalHealth extends NodeHealth {
  readonly members: readonly (NodeHealth['members'][number] & Pick<MemberAvailability, 'isResponding'>)[];
  readonly missingLinks: readonly MissingLink[];
  readonly spaceShortageKind: SpaceShortageKind | undefined;
}

/** Writes that a node has refused for lack of capacity, by error code. */
type RejectedWriteCounts = Readonly<Record<'NO_SPACE' | 'OVERLOADED', number>>;

export function computeHealth(
  context: HealthContext,
  availability: Pick<Availability, 'assess' | 'missingLinks'>,
  space: Pick<SpaceManager, 'freeBytes' | 'shortageMessage'>,
  refused: RejectedWriteCounts,
  quota: Pick<StoreQuota, 'usage' | 'shortageMessage'>,
): LocalHealth {
  const { raft, view } = context;
  const { missingLinks } = availability;
  const availabilityOf = availability.assess();
  const isAvailable = (member: NodeId): boolean => availabilityOf(member).isAvailable;
  // A voter that is short of space still takes part in the quorum, but cannot be relied on after a failure.
  const isDependable = (member: NodeId): boolean => isAvailable(member) && !availabilityOf(member).isShortOfSpace;
  const { voters, outgoingVoters = voters } = raft.configuration;
  // A joint configuration needs both majorities.
  const countSpare = (counts: (member: NodeId) => boolean, links: readonly MissingLink[] = []): number =>
    Math.min(
      ...[voters, outgoingVoters].map((some) => countToleratedFailures(some.length, some.filter(counts), links)),
    );
  return {
    members: view.currentMembership.members.map(({ nodeId, role }) => ({
      nodeId,
      role,
      isAvailable: isAvailable(nodeId),
      isResponding: availabilityOf(nodeId).isResponding,
    })),
    notJoined: view.unjoinedIds,
    hasQuorum: countSpare(isAvailable) >= 0 && raft.leaderId !== undefined,
    failuresTolerated: Math.max(0, countSpare(isDependable, missingLinks)),
    missingLinks,
    diskFreeBytes: Number.isFinite(space.freeBytes)
      ? Math.max(0, Math.min(Math.floor(space.freeBytes), Number.MAX_SAFE_INTEGER))
      : undefined,
    ...describeShortage(space.shortageMessage, quota.shortageMessage),
    refusedNoSpace: refused.NO_SPACE,
    refusedOverloaded: refused.OVERLOADED,
    quota: quota.usage,
  };
}

function describeShortage(
  ofDisk: string | undefined,
  ofQuota: string | undefined,
): Pick<LocalHealth, 'spaceShortage' | 'spaceShortageKind'> {
  if (ofDisk !== undefined) return { spaceShortage: ofDisk, spaceShortageKind: 'disk' };
  return { spaceShortage: ofQuota, spaceShortageKind: ofQuota === undefined ? undefined : 'quota' };
}

/** This member's priority, and its round trips to the members that it is connected to. */
export function describePlacement(
  { view, peers }: Pick<ReplicaContext, 'view' | 'peers'>,
  priority: number,
): NodePlacement {
  const roundTrips = view.currentMembership.members.flatMap(({ nodeId }) => {
    const roundTripMs = peers.roundTripMs(nodeId);
    return roundTripMs === undefined ? [] : [{ nodeId, roundTripUs: Math.round(roundTripMs * 1_000) }];
  });
  return { priority, roundTrips };
}
