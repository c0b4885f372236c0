// etcd's Maintenance service: status, alarms, hashes, snapshots and leadership transfer.

import { ContentHash, hashRecord } from '../../kv/state-hash.js';
import { changeMember, isLearner, findNodeId, useCliInsteadError } from './cluster.js';
import { etcdVersion, type EtcdContext } from './context.js';
import { etcdErrors } from './errors.js';
import { readLatest, ReadView } from './kv/view.js';
import type { MethodResponse } from './proto/methods.js';
import type { MessageInit } from './proto/schema.js';
import type { EtcdCall, Handlers } from './service.js';
import { sendSnapshot } from './snapshot.js';

const storageVersion = '3.5.0';

export function maintenanceService(context: EtcdContext): Handlers {
  return {
    'Maintenance.Status': () => buildStatus(context),
    'Maintenance.Alarm': ({ action }) => {
      if (action === 'ACTIVATE') throw useCliInsteadError('raising an alarm', 'kvorum status to see why writes fail');
      // The alarm ends by itself once there is space, so there is nothing to disarm.
      return { header: context.buildHeader(), alarms: action === 'GET' ? listAlarms(context) : [] };
    },
    // LevelDB reclaims space in the background.
    'Maintenance.Defragment': () => ({ header: context.buildHeader() }),
    'Maintenance.Hash': async (_request, call) => {
      const { header, hash } = await hashAt(context, call, 0);
      return { header, hash };
    },
    'Maintenance.HashKV': ({ revision }, call) => hashAt(context, call, revision),
    'Maintenance.MoveLeader': async ({ targetID }, call) => {
      const nodeId = await findNodeId(context, call, targetID).catch((error: unknown) => {
        throw error === etcdErrors.memberNotFound ? etcdErrors.badLeaderTransferee : error;
      });
      if (isLearner(context, nodeId)) throw etcdErrors.badLeaderTransferee;
      await changeMember(context, call, 'transfer', nodeId);
      return { header: context.buildHeader() };
    },
    'Maintenance.Snapshot': (_request, call, out) => sendSnapshot(context, call, out),
    'Maintenance.Downgrade': () => {
      throw useCliInsteadError('Downgrade', 'kvorum upgrade to see the format level, which cannot be lowered');
    },
  };
}

function buildStatus(context: EtcdContext): MethodResponse<'Maintenance.Status'> {
  const { status, health } = context.backend.status();
  const header = context.buildHeader();
  const alarms = listAlarms(context).map(({ memberID, alarm }) => `memberID:${memberID} alarm:${alarm} `);
  return {
    header,
    version: etcdVersion,
    storageVersion,
    dbSize: status.dbBytes,
    dbSizeInUse: health?.quota?.dataBytes ?? status.dbBytes,
    // Without a store quota, the disk is the limit.
    dbSizeQuota: health?.quota?.quotaBytes ?? status.dbBytes + (health?.diskFreeBytes ?? 0),
    downgradeInfo: { enabled: false },
    leader: status.leaderId === undefined ? 0n : context.etcdMemberId(status.leaderId),
    raftIndex: status.commitIndex,
    raftTerm: header.raft_term,
    raftAppliedIndex: status.appliedIndex,
    isLearner: isLearner(context, status.nodeId),
    errors: status.leaderId === undefined ? [etcdErrors.noLeader.message, ...alarms] : alarms,
  };
}

function listAlarms(context: EtcdContext): MessageInit<'AlarmMember'>[] {
  const { status, health } = context.backend.status();
  if (health?.spaceShortage === undefined) return [];
  return [{ memberID: context.etcdMemberId(status.nodeId), alarm: 'NOSPACE' }];
}

/** The content hash of the keys at a revision, or at the latest one for 0, folded to 32 bits. */
function hashAt(context: EtcdContext, call: EtcdCall, revision: number): Promise<MethodResponse<'Maintenance.HashKV'>> {
  const isLocal = revision <= context.cluster().revision;
  return readLatest(context, call, isLocal, async (latest) => {
    if (revision > latest.revision) throw etcdErrors.futureRevision;
    const view = revision > 0 ? new ReadView(context, call, revision) : latest;
    const sum = new ContentHash();
    const options = { reverse: false, keysOnly: false, limit: Infinity };
    for await (const records of view.scan({ start: '', end: undefined }, options)) {
      for (const { key, value, createRevision, modRevision, version, leaseId } of records) {
        sum.add(...hashRecord(key, value, createRevision, modRevision, version, leaseId));
      }
    }
    return {
      header: context.buildHeader(latest.revision),
      hash: (sum.high ^ sum.low) >>> 0,
      // etcd reports -1 before its first compaction.
      compact_revision: context.cluster().compactedRevision || -1,
      hash_revision: view.revision,
    };
  });
}
