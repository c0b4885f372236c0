// etcd's Cluster service, on top of the native membership changes.

import { KvorumError } from '../../base/errors.js';
import type { MemberRole } from '../../wire/commands/members.js';
import type { EtcdContext } from './context.js';
import { EtcdError, etcdErrors, grpcCodes, serverError } from './errors.js';
import type { MessageInit } from './proto/schema.js';
import type { EtcdCall, Handlers } from './service.js';

const notLearnerError = serverError('FAILED_PRECONDITION', 'can only promote a learner member');

export function clusterService(context: EtcdContext): Handlers {
  const listing = () => ({ header: context.buildHeader(), members: listMembers(context) });
  const change = async (kind: 'remove' | 'promote', nodeId: string, call: EtcdCall) => {
    await changeMember(context, call, kind, nodeId);
    // A node that was removed stops, so it cannot wait for the change to arrive.
    if (kind === 'remove' && nodeId === context.backend.status().status.nodeId)
      return { header: context.buildHeader() };
    // The change is committed, so failing to see it here is no reason to report a failure.
    await context.backend.readIndex(context.backendCallOptions(call)).catch(() => undefined);
    return listing();
  };
  return {
    'Cluster.MemberList': async ({ linearizable }, call) => {
      if (linearizable) await context.backend.readIndex(context.backendCallOptions(call));
      return listing();
    },
    'Cluster.MemberRemove': async ({ ID }, call) => change('remove', await findNodeId(context, call, ID), call),
    'Cluster.MemberPromote': async ({ ID }, call) => {
      const nodeId = await findNodeId(context, call, ID);
      if (!isLearner(context, nodeId)) throw notLearnerError;
      return change('promote', nodeId, call);
    },
    'Cluster.MemberAdd': () => {
      throw useCliInsteadError('MemberAdd', 'kvorum member token and kvorum start --join');
    },
    'Cluster.MemberUpdate': () => {
      throw useCliInsteadError('MemberUpdate', 'kvorum member move');
    },
  };
}

/** The error for a call that only a kvorum command can replace. */
export function useCliInsteadError(call: string, command: string): EtcdError {
  return new EtcdError(grpcCodes.UNIMPLEMENTED, `kvorum: ${call} is not supported; use ${command}`);
}

/** The node with etcd's member id, among the current members. */
export async function findNodeId(context: EtcdContext, call: EtcdCall, id: bigint): Promise<string> {
  await context.backend.readIndex(context.backendCallOptions(call));
  const member = context.members().find(({ nodeId }) => context.etcdMemberId(nodeId) === id);
  if (member === undefined) throw etcdErrors.memberNotFound;
  return member.nodeId;
}

/** Has the leader change a member. A change that would be unsafe fails with the leader's reason. */
export async function changeMember(
  context: EtcdContext,
  call: EtcdCall,
  change: 'remove' | 'promote' | 'transfer',
  nodeId: string,
): Promise<void> {
  const command = { kind: 'changeMember', change, nodeId, by: undefined, address: undefined } as const;
  try {
    await context.backend.execute(command, context.backendCallOptions(call));
  } catch (error) {
    if (!KvorumError.is(error, 'CONFLICT') || error.outcome !== 'none') throw error;
    throw new EtcdError(grpcCodes.FAILED_PRECONDITION, `kvorum: ${error.message}`);
  }
}

export function isLearner(context: EtcdContext, nodeId: string): boolean {
  const member = context.backend.status().health?.members.find((one) => one.nodeId === nodeId);
  return isNonVoter(member?.role);
}

function isNonVoter(role: MemberRole | undefined): boolean {
  return role === 'learner' || role === 'newcomer';
}

function listMembers(context: EtcdContext): MessageInit<'Member'>[] {
  const scheme = context.settings.isSecure ? 'https' : 'http';
  const roles = new Map(context.backend.status().health?.members.map(({ nodeId, role }) => [nodeId, role]));
  return context.members().map((member) => {
    const { nodeId, address } = member;
    const { findClientAddress = () => address } = context.settings;
    // Clients such as Patroni replace their endpoints with these URLs.
    const clientAddress = findClientAddress(member);
    const clientURLs = clientAddress === undefined ? [] : [`${scheme}://${clientAddress}`];
    const peerURLs = [`${scheme}://${address}`];
    const ID = context.etcdMemberId(nodeId);
    return { ID, name: nodeId, peerURLs, clientURLs, isLearner: isNonVoter(roles.get(nodeId)) };
  });
}
