// etcd's Election service. The candidates form a wait queue (see `queue.ts`). The one with the oldest key is
// the leader, and that key's value is what it proclaims.

import { copyBytes } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { kvLimits, type KeyRecord, type KeySpan, type Revision, type TransactionStep } from '../../../kv/commands.js';
import { RecordResultCache } from '../../shared-reads.js';
import type { EtcdContext } from '../context.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import { toKeyValue } from '../kv/keys.js';
import { readLatest, ReadView } from '../kv/view.js';
import { isLeaseId } from '../lease/ids.js';
import type { LeaseService } from '../lease/service.js';
import type { MethodResponse } from '../proto/methods.js';
import type { Message } from '../proto/schema.js';
import type { EtcdCall, Handlers, ResponseStream } from '../service.js';
import { waitForNextChange } from './next-change.js';
import { acquire, singleKeySpan, queueSpan, readHolder } from './queue.js';

/** An election at one revision. */
interface ElectionState {
  readonly leader: KeyRecord | undefined;
  readonly revision: Revision;
}

const leaderMissingError = new EtcdError(grpcCodes.UNKNOWN, '"leader" field must be provided');

export function electionService(context: EtcdContext, leases: LeaseService): Handlers {
  return {
    'Election.Campaign': async (request, call) => {
      const { key, leaseId, createRevision, revision } = await acquire(context, leases, request, call);
      return {
        header: context.buildHeader(revision),
        leader: { name: request.name, key, rev: createRevision, lease: leaseId },
      };
    },
    'Election.Proclaim': async ({ leader, value }, call) => {
      if (leader === undefined) throw leaderMissingError;
      const lease = isLeaseId(leader.lease) ? { leaseId: leader.lease } : { keepLease: true as const };
      const { isLeader, revision } = await applyIfLeader(context, call, leader, {
        kind: 'put',
        key: leader.key,
        value,
        ...lease,
      });
      if (!isLeader) throw etcdErrors.electionNotLeader;
      return { header: context.buildHeader(revision) };
    },
    'Election.Resign': async ({ leader }, call) => {
      if (leader === undefined) throw leaderMissingError;
      const { revision } = await applyIfLeader(context, call, leader, { kind: 'delete', key: leader.key });
      return { header: context.buildHeader(revision) };
    },
    'Election.Leader': async ({ name }, call) => {
      const { leader, revision } = await readElection(context, call, queueSpan(name));
      if (leader === undefined) throw etcdErrors.electionNoLeader;
      return { header: context.buildHeader(revision), kv: toKeyValue(leader) };
    },
    'Election.Observe': async ({ name }, call, out) => observe(context, call, queueSpan(name), out),
  };
}

/** Applies the step only if the leader's key still has the create revision that its campaign returned. */
async function applyIfLeader(
  context: EtcdContext,
  call: EtcdCall,
  { key, rev }: Message<'LeaderKey'>,
  step: TransactionStep,
): Promise<{ readonly isLeader: boolean; readonly revision: Revision }> {
  if (key === '') throw etcdErrors.emptyKey;
  const canExist = key.length <= kvLimits.keyBytesMax && rev >= 1 && Number.isSafeInteger(rev);
  if (!canExist) return { isLeader: false, revision: context.cluster().revision };
  const compare = [{ kind: 'createRevision', of: key, relation: '=', number: rev }] as const;
  const operation = { kind: 'transaction', compare, success: [step], failure: [] } as const;
  const { path, revision } = await context.backend.execute(
    { kind: 'transaction', operation },
    context.backendCallOptions(call),
  );
  return { isLeader: path === '\x01', revision };
}

function readElection(context: EtcdContext, call: EtcdCall, span: KeySpan): Promise<ElectionState> {
  return readLatest(context, call, false, async (view) => ({
    leader: await readHolder(view, span),
    revision: view.revision,
  }));
}

/** Sends each leader and each value that it proclaims. After a compaction it continues with the latest. */
async function observe(
  context: EtcdContext,
  call: EtcdCall,
  span: KeySpan,
  out: ResponseStream<MethodResponse<'Election.Observe'>>,
): Promise<void> {
  let sentRevision = 0;
  for (let { leader, revision } = await readElection(context, call, span); !call.isCancelled;) {
    if (leader !== undefined && leader.modRevision !== sentRevision) {
      sentRevision = leader.modRevision;
      out.send({ header: context.buildHeader(revision) }, [cachedLeaderResponse(context, leader)]);
      await out.waitForDrain();
    }
    const ranges = [leader === undefined ? span : singleKeySpan(leader.key)];
    const changedAt = await waitForNextChange(context, call, { ranges, only: 'all' }, revision);
    const next =
      changedAt === undefined
        ? undefined
        : await readElectionAtRevision(new ReadView(context, call, changedAt), span, leader);
    ({ leader, revision } = next ?? (await readElection(context, call, span)));
  }
}

const leaderResponseCache = new RecordResultCache<MethodResponse<'Election.Observe'>>();

function cachedLeaderResponse({ backend }: EtcdContext, leader: KeyRecord): MethodResponse<'Election.Observe'> {
  // A copy, so that a remembered value does not retain the memory of its whole page.
  return leaderResponseCache.getOrCreate(backend, [leader], () => ({
    kv: toKeyValue({ ...leader, value: copyBytes(leader.value) }),
  }));
}

/** The election at the view's revision, or `undefined` if that has been compacted. */
async function readElectionAtRevision(
  view: ReadView,
  span: KeySpan,
  before: KeyRecord | undefined,
): Promise<ElectionState | undefined> {
  try {
    // A key that was changed but not deleted still leads, so the queue need not be read.
    const same = before === undefined ? undefined : await view.readKey(before.key, false);
    return { leader: same ?? (await readHolder(view, span)), revision: view.revision };
  } catch (error) {
    if (KvorumError.is(error, 'COMPACTED')) return undefined;
    throw error;
  }
}
