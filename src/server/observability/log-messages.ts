// The log level, message and fields of each event. Messages are for people and may change; programs should
// match the `event` field of a line (event-log.ts).

import type { LogFields } from '../../base/env.js';
import { describeProgress } from '../../base/progress-meter.js';
import { formatDuration } from '../../base/units.js';
import { raftSettings } from '../../raft/config.js';
import type { NodeEventByKind, NodeEvent, NodeEventKind } from '../events.js';
import { describeLeasedKeys } from '../backup/restore-summary.js';
import { explanationByDebtCause, explanationByReason, formatTime } from '../space/messages.js';
import { removalReasons } from '../snapshots/stats.js';

export interface LogMessage<E extends NodeEvent> {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  text(event: E): string;
  /** The structured fields of the line. Default: all fields of the event. */
  fields?(event: E): LogFields;
  /**
   * The rate limit key, such as a peer or the disk, for an event that one source can repeat indefinitely.
   * Each source gets one line per window, plus a count of those omitted. Without it, the event kind shares
   * one larger limit.
   */
  rateLimitKey?(event: E): string;
  /**
   * Anyone who can reach the port can trigger the event, from any number of addresses, so the event kind
   * shares one strict rate limit.
   */
  readonly isUnauthenticated?: true;
  /** Events with the same value report successive states of one condition, so the last line must be the latest. */
  readonly conditionKey?: string;
}

const noFields = (): LogFields => ({});
const diskRateLimitKey = (): string => 'disk';
const peerRateLimitKey = ({ peer }: { readonly peer: string }): string => peer;
const detailFields = ({ details }: { readonly details: LogFields }): LogFields => ({ ...details });

const logMessages = {
  // The process.
  nodeStarted: { level: 'info', text: () => 'node started' },
  ownNameUnknown: {
    level: 'warn',
    text: () => 'the listen host name does not resolve yet; retrying',
    rateLimitKey: ({ listen }) => listen,
  },
  descriptorsPlanned: {
    level: 'info',
    text: ({ clientsMax, isWhole, limit, limitFrom, reserved }) => {
      const advice = isWhole ? 'set by limits.clientsMax' : 'raise ulimit -n for more clients';
      return `accepting at most ${clientsMax} clients at once (${advice}); the file descriptor limit is ${limit} (from ${limitFrom}), of which ${reserved} are reserved`;
    },
    fields: ({ clientsMax, strangersMax, reserved, limit }) => ({
      clientsMax,
      strangersMax,
      reserved,
      limit,
    }),
  },
  nodeFailed: {
    level: 'error',
    text: ({ message }) => `stopping after a fatal error: ${message}`,
    fields: ({ code, isOutOfSpace, stack }) => ({ code, isOutOfSpace, stack }),
  },
  storeVerificationStarted: {
    level: 'warn',
    text: ({ store }) =>
      `the last two runs did not stop cleanly, so the node verifies all tables of the store ${store} before it serves`,
  },
  diskUnanswered: {
    level: 'warn',
    text: () => 'shutdown is waiting for disk I/O; the data directory stays locked until it completes',
  },
  logLinesLost: {
    level: 'warn',
    text: ({ lines }) => `${lines.toLocaleString('en')} log lines were dropped because the output could not keep up`,
  },
  folderNotClosed: { level: 'warn', text: () => 'failed to close the data directory' },
  // Bootstrap and configuration.
  formingWaits: {
    level: 'info',
    text: () => 'waiting for all members to connect before bootstrapping the cluster',
  },
  replicaStarted: { level: 'info', text: () => 'started as a cluster member' },
  otherClusterFound: { level: 'error', text: () => "a node of another cluster runs at a member's address" },
  fileListsNoMember: {
    level: 'warn',
    text: () => 'the cluster file lists a node that is not a member; editing the file does not add members',
  },
  fileMovesMember: {
    level: 'warn',
    text: () => 'the cluster file or --address gives a member a different address from the recorded one',
  },
  clusterFileRead: { level: 'info', text: () => 'reloaded the cluster file' },
  clusterFileRefused: {
    level: 'error',
    text: () => 'failed to reload the cluster file; keeping the previous configuration',
  },
  addressUndecided: {
    level: 'warn',
    text: ({ member, listed }) =>
      `node ${member} keeps its logged address, although the cluster file lists it at ${listed}: start once with --addresses file if the file is newer, or with --addresses logged`,
  },
  memberUnconfirmed: {
    level: 'warn',
    text: ({ member }) =>
      `this node has a new address, and waits for node ${member} to connect to it: give that node the current cluster file or, if this is a copy, give every member a new address`,
  },
  findingNotSaved: {
    level: 'error',
    text: ({ file, error }) => `failed to update ${file}, so a restart may forget what this node has found: ${error}`,
  },
  memberMoved: { level: 'info', text: () => 'member address changed' },
  accessRecovered: {
    level: 'warn',
    text: () => 'wrote a root token that is valid for one hour; remove --recover-access before the next start',
  },
  accessNotRecovered: { level: 'warn', text: () => '--recover-access wrote no token' },
  jwksReloaded: { level: 'info', text: () => 'reloaded the JWT keys' },
  jwksReloadFailed: {
    level: 'warn',
    text: ({ error }) => `failed to reload the JWT keys; keeping the previous ones: ${error}`,
  },
  passwordWorkerFailed: {
    level: 'warn',
    text: () => 'the password hashing thread failed; until this node restarts, bursts of logins can delay requests',
  },
  settingsNeedRestart: {
    level: 'warn',
    text: () => 'some changed settings take effect only after this node restarts',
  },
  certificatesRead: {
    level: 'info',
    text: ({ daysLeft }) => `reloaded the certificates; the certificate of this node expires in ${daysLeft} days`,
  },
  certificatesRefused: {
    level: 'error',
    text: ({ error }) => `failed to reload the certificates; keeping the previous ones: ${error}`,
  },
  certificateEnds: {
    level: 'warn',
    text: ({ daysLeft, authority }) => {
      if (authority !== undefined) {
        const when = daysLeft < 0 ? 'has expired' : `expires in ${daysLeft} days`;
        return `the CA certificate ${authority} ${when}, which invalidates every certificate that it signed: renew or replace the CA`;
      }
      return daysLeft < 0
        ? 'the certificate of this node has expired, so new connections fail: run kvorum cert renew'
        : `the certificate of this node expires in ${daysLeft} days: run kvorum cert renew`;
    },
  },
  clientCertificateExpiring: {
    level: 'warn',
    text: ({ user, expiresAt }) =>
      `a client of the user ${user} connected with a certificate that expires at ${expiresAt}: renew it, and restart the client if this warning persists`,
  },
  trustLost: {
    level: 'warn',
    text: ({ closed }) => `closed ${closed} connections whose certificates are no longer trusted`,
  },
  listensOnLoopback: {
    level: 'warn',
    text: ({ host, address, port }) =>
      `${host} resolves to the loopback address ${address} here, so other machines cannot reach port ${port}; correct /etc/hosts, or listen on an IP address of this machine (--listen)`,
  },
  listensInTheOpen: {
    level: 'warn',
    text: ({ listen }) => `client authentication is off: anyone who can reach ${listen} has full access`,
  },
  anonymousLeasesEnd: {
    level: 'warn',
    text: ({ leases, isAtRestart }) =>
      `client certificates are required: ${leases} leases of anonymous clients will be revoked and their keys deleted ${isAtRestart ? 'when the nodes restart with this cluster file' : 'in a few seconds'}`,
  },
  backupRestored: { level: 'warn', text: describeLeasedKeys },
  // Scheduled backups.
  backupSaved: { level: 'info', text: () => 'scheduled backup saved and verified' },
  backupFailed: {
    level: 'error',
    text: () => 'the scheduled backup failed; older backups are kept',
    rateLimitKey: diskRateLimitKey,
  },
  // Corruption and repair.
  scrubStarted: { level: 'info', text: () => 'scrub started' },
  scrubCompleted: { level: 'info', text: () => 'scrub completed: the data is intact' },
  scrubInterrupted: { level: 'warn', text: () => 'the scrub ended without a result' },
  scrubFoundCorruption: { level: 'error', text: () => 'the scrub found corruption' },
  repairPostponed: {
    level: 'error',
    text: () => 'this node will stop for its repair once all other voters respond and can form a quorum without it',
  },
  damageNoted: {
    level: 'error',
    text: ({ damage }) =>
      damage.what === 'history'
        ? 'the log has diverged; this node will not start until an operator chooses which history to keep'
        : 'corruption recorded; the next start will repair this node from the other members',
    fields: ({ damage }) => ({ ...damage }),
  },
  damageNotNoted: {
    level: 'error',
    text: ({ error }) => `failed to record the corruption for the next start: ${error}`,
    fields: ({ damage }) => ({ ...damage }),
  },
  damageFound: {
    level: 'error',
    text: ({ damage, keepsStore, missing }) => {
      const kept = keepsStore
        ? 'the store is intact and will be kept'
        : 'all data will be copied from the other members';
      return `recovering from corruption: ${damage.message}; waiting for ${missing.join(', ')} before rejoining; ${kept}`;
    },
    fields: ({ damage, missing }) => ({ damaged: damage.what, folder: damage.name, missing }),
  },
  repairWaits: {
    level: 'warn',
    text: ({ missing }) =>
      `still recovering: start ${missing.join(', ')}, or replace members that are permanently lost`,
  },
  repairImpossible: {
    level: 'error',
    text: ({ damaged }) => {
      const reason =
        damaged.length === 0
          ? 'this member may have committed entries that no other member has'
          : `${damaged.join(', ')} also lost data, and the intact members are not a majority`;
      return `cannot recover automatically: ${reason}; restore one of the corrupt data directories, or restore from a backup`;
    },
  },
  repairBegins: {
    level: 'info',
    text: ({ what, term }) =>
      `all required members responded: replacing the corrupt ${what}; this node rejoins at term ${term} and will vote again once it has caught up`,
    fields: ({ term }) => ({ term }),
  },
  storeRebuildStarted: {
    level: 'warn',
    text: ({ store, bytes }) =>
      `the store ${store} was opened by an older release: rebuilding and verifying it before the node starts, which needs up to ${bytes} bytes of free disk`,
    fields: ({ store, bytes }) => ({ store, bytes }),
  },
  storeRebuilt: {
    level: 'info',
    text: ({ store, tookMs }) => `the store was rebuilt as ${store} and verified in ${tookMs} ms`,
    fields: ({ store, tookMs }) => ({ store, tookMs }),
  },
  repairHasNoRoom: {
    level: 'error',
    text: ({ error, againMs }) =>
      `not enough disk space to repair this node: ${error}; free some space (retrying every ${againMs} ms)`,
    fields: noFields,
    rateLimitKey: diskRateLimitKey,
  },
  catchingUp: {
    level: 'info',
    text: ({ leaderId, appliedIndex }) => {
      const waits = leaderId === undefined ? 'no leader is known' : `node ${leaderId} is the leader`;
      return `still catching up and not voting: ${waits}, applied through ${appliedIndex}`;
    },
    fields: ({ leaderId = null, appliedIndex, lastIndex }) => ({ leaderId, appliedIndex, lastIndex }),
  },
  votesAgain: {
    level: 'info',
    text: () => 'repair complete: this node has caught up and votes again',
  },
  peerReset: {
    level: 'warn',
    text: ({ peer }) =>
      `node ${peer} lost acknowledged entries to disk corruption; they will be replicated to it again`,
  },
  // Divergence between members.
  historiesDiffer: {
    level: 'error',
    text: ({ contradiction: { memberId, leaderId, index, term } }) =>
      `logs have diverged: node ${memberId} committed entry ${index}, which does not match the log of node ${leaderId}, the leader of term ${term}; a member's disk was rolled back and acknowledged writes are lost`,
    fields: ({ contradiction }) => ({ ...contradiction }),
    rateLimitKey: ({ contradiction: { memberId } }) => memberId,
  },
  stateHashesDiffer: {
    level: 'error',
    text: ({ difference: { index, hashes } }) => {
      const list = hashes.map(([node, hash]) => `${node} ${hash}`).join(', ');
      return `state hashes differ after entry ${index}: ${list}; a member that differs from the majority will stop`;
    },
    fields: ({ difference: { index } }) => ({ index }),
  },
  stateHashesAgree: {
    level: 'info',
    text: ({ index }) => `state hashes of all members match again after entry ${index}`,
  },
  // Leadership.
  electionBegun: { level: 'info', text: ({ term }) => `starting an election in term ${term}` },
  leaderChanged: {
    level: 'info',
    text: ({ leaderId, isLeader }) => {
      if (isLeader) return 'this node is the leader';
      return leaderId === undefined ? 'no leader' : `node ${leaderId} is the leader`;
    },
    fields: ({ leaderId = null, term }) => ({ leaderId, term }),
  },
  noLeader: {
    level: 'warn',
    text: ({ forMs, reasons }) => `no leader for ${forMs} ms: ${reasons}`,
    fields: ({ forMs }) => ({ forMs }),
  },
  // Slowness.
  diskSlow: {
    level: 'warn',
    text: ({ syncMs }) => `a sync took ${syncMs} ms: the disk is slow or the CPU is overloaded, which delays writes`,
    rateLimitKey: diskRateLimitKey,
  },
  diskHung: {
    level: 'error',
    text: ({ forMs }) =>
      `the disk is stalled: a sync has taken ${forMs} ms so far; this node will not lead until it completes`,
    rateLimitKey: diskRateLimitKey,
  },
  diskQuick: { level: 'info', text: () => 'disk latency is back to normal', rateLimitKey: diskRateLimitKey },
  storageCallHung: {
    level: 'error',
    text: ({ call, forMs }) => `a storage call is hung: the ${call} has taken ${forMs} ms so far; check the disk`,
    rateLimitKey: ({ call }) => call,
  },
  storageCallFinished: {
    level: 'warn',
    text: ({ call, tookMs }) => `a hung storage call has finished: the ${call} took ${tookMs} ms`,
    rateLimitKey: ({ call }) => call,
  },
  memberUnavailable: {
    level: 'warn',
    text: ({ peer, reason }) =>
      `node ${peer} responds but is unavailable: ${reason}; if it is not catching up, check its disk`,
    rateLimitKey: ({ peer }) => peer,
  },
  memberAvailable: {
    level: 'info',
    text: ({ peer }) => `node ${peer} stores and applies entries again`,
    rateLimitKey: ({ peer }) => peer,
  },
  handsOverForPriority: {
    level: 'info',
    text: ({ peer }) => `node ${peer} has a higher priority: transferring leadership`,
  },
  readsSpread: {
    level: 'info',
    text: ({ peer }) => `the leader is busy: routing the reads of some clients to node ${peer}`,
    rateLimitKey: peerRateLimitKey,
  },
  readsReturned: {
    level: 'info',
    text: ({ peer, isLeaderBusy }) =>
      `no longer routing reads to node ${peer}: ${isLeaderBusy ? 'it lags or does not respond' : 'the load has dropped'}`,
    rateLimitKey: peerRateLimitKey,
  },
  handsOverForStore: {
    level: 'warn',
    text: ({ forMs }) => `the storage has made no progress for ${forMs} ms: transferring leadership`,
  },
  slowWrite: {
    level: 'warn',
    text: ({ operation, totalMs, queueMs, fsyncMs, replicationMs, applyMs, lastSyncMs }) =>
      `slow write: ${operation} took ${totalMs} ms (queue ${queueMs}, fsync ${fsyncMs}, replication ${replicationMs}, apply ${applyMs}); the last sync of this node took ${lastSyncMs} ms`,
    rateLimitKey: () => 'requests',
  },
  writeBacklog: {
    level: 'warn',
    text: ({ queue, meanWaitMs, callers }) => {
      const busiest = callers.map(
        ({ principal, address, writes, percent }) =>
          `${principal} at ${address || "a member's own machine"} (${percent}%, ${writes} writes)`,
      );
      return `writes wait for ${meanWaitMs} ms on average in the ${queue}'s queue; the busiest callers are ${busiest.join(', ')}`;
    },
    rateLimitKey: ({ queue }) => queue,
  },
  writesHeldBack: {
    level: 'info',
    text: ({ cause }) =>
      cause === 'gc'
        ? 'slowing down the busiest writers, because they add history faster than it can be deleted'
        : 'slowing down the busiest writers, because a majority of the voters cannot apply entries as fast',
  },
  applyBacklogFull: {
    level: 'warn',
    text: () =>
      'this node applies entries more slowly than they are written, and accepts no more until it has caught up a little: check its disk and CPU',
  },
  gcDebtGrowing: {
    level: 'warn',
    text: ({ cause }) => `compacted history keeps growing, because ${explanationByDebtCause[cause]}`,
  },
  slowRead: {
    level: 'warn',
    text: ({ operation, totalMs, queueMs, replicationMs, applyMs, executeMs }) =>
      `slow read: ${operation} took ${totalMs} ms (queue ${queueMs}, replication ${replicationMs}, apply ${applyMs}, execute ${executeMs})`,
    rateLimitKey: () => 'requests',
  },
  roundTripLong: {
    level: 'warn',
    text: ({ peer, roundTripMs, electionTimeoutMsMin }) => {
      const timeoutMs = 10 * roundTripMs;
      // Never suggest a value that the next start would reject. Network latency cannot explain such a delay
      // anyway.
      const isSettable = 2 * timeoutMs <= raftSettings.electionTimeoutMsMax.max;
      const advice = isSettable
        ? `set it to ${timeoutMs} and raft.electionTimeoutMsMax to twice that on all nodes`
        : 'too high for network latency; check for CPU starvation or a network fault';
      return `a round trip to node ${peer} takes ${roundTripMs} ms, more than a third of raft.electionTimeoutMsMin (${electionTimeoutMsMin} ms): ${advice}`;
    },
    rateLimitKey: peerRateLimitKey,
  },
  handsOverForRoom: { level: 'warn', text: () => 'disk nearly full: transferring leadership' },
  outageCounted: {
    level: 'info',
    text: ({ outageMs }) =>
      `a majority has measured an outage of ${formatDuration(outageMs)}; keys with a TTL count it`,
  },
  renewedBeforeApply: { level: 'debug', text: () => 'responded to a committed renewal before applying it' },
  // Members.
  membersChanged: {
    level: 'info',
    text: ({ voters, learners }) => {
      const others = learners.length === 0 ? '' : `; learners: ${learners.join(', ')}`;
      return `membership changed; voters: ${voters.join(', ')}${others}`;
    },
  },
  memberChangeRefused: {
    level: 'warn',
    text: ({ reason }) => `membership change rejected: ${reason}`,
    fields: ({ code }) => ({ code }),
    isUnauthenticated: true,
  },
  // The format level.
  formatRaised: { level: 'info', text: ({ from, to }) => `format level upgraded from ${from} to ${to}` },
  formatRaiseRefused: {
    level: 'warn',
    text: ({ level, reason }) => `upgrade to format level ${level} rejected: ${reason}`,
    fields: ({ level, code }) => ({ formatLevel: level, code }),
    isUnauthenticated: true,
  },
  clientLimitNear: {
    level: 'warn',
    text: ({ what, used, limit, setting, user, userCount, address }) =>
      `${what} use ${used} of their limit of ${limit} (${setting}); the user ${user} has ${userCount}, most of them from ${address}; see kvorum top`,
  },
  // Space.
  diskNearlyFull: { level: 'warn', conditionKey: 'diskSpace', text: () => 'disk nearly full: rejecting puts' },
  diskHasRoom: { level: 'warn', conditionKey: 'diskSpace', text: () => 'disk space is available again' },
  historyDropped: {
    level: 'warn',
    text: ({ member, fromMs, throughMs }) => {
      const [from, through] = [formatTime(fromMs), formatTime(throughMs)];
      return `dropped the history from ${from} to ${through}, because node ${member} is short of disk space`;
    },
  },
  historyTooLarge: {
    level: 'warn',
    text: ({ throughMs, historyBytes }) => {
      const through = formatTime(throughMs);
      return `dropped the history up to ${through} early, because its ${historyBytes} bytes were more than half of the store`;
    },
  },
  historyCompactedEarly: {
    level: 'info',
    text: ({ revision }) => `the history before revision ${revision} was compacted before history.keepMs had passed`,
    rateLimitKey: () => 'history',
  },
  historyKept: {
    level: 'warn',
    text: ({ member, reason }) => {
      const explanation = explanationByReason[reason];
      return `node ${member} needs more disk space, and ${explanation}`;
    },
    rateLimitKey: ({ member, reason }) => `${member} ${reason}`,
  },
  storeQuotaWarning: {
    level: 'warn',
    conditionKey: 'quota',
    text: () => 'the store is close to its quota and accepts writes: delete keys, or raise store.quotaBytes',
    rateLimitKey: diskRateLimitKey,
  },
  storeQuotaExceeded: {
    level: 'error',
    conditionKey: 'quota',
    text: () => 'the store quota is reached: rejecting puts until keys are deleted or store.quotaBytes is raised',
    rateLimitKey: diskRateLimitKey,
  },
  storeQuotaCleared: {
    level: 'info',
    conditionKey: 'quota',
    text: () => 'the store is below its quota warning level again',
    rateLimitKey: diskRateLimitKey,
  },
  stagingRoomLow: {
    level: 'warn',
    conditionKey: 'staging',
    text: () => 'disk nearly full: this member cannot receive a snapshot or catch up until space is freed',
    rateLimitKey: diskRateLimitKey,
  },
  stagingHasRoom: {
    level: 'info',
    conditionKey: 'staging',
    text: () => 'disk space is available again: accepting snapshots',
    rateLimitKey: diskRateLimitKey,
  },
  logRoomLow: { level: 'warn', text: () => 'not enough disk space to prepare the next log segment' },
  logRoomAgain: { level: 'info', text: () => 'the log has enough disk space again' },
  // Links.
  peerLinkClosed: {
    level: 'warn',
    text: ({ message }) => `peer link closed: ${message}`,
    isUnauthenticated: true,
    fields: ({ link, code }) => ({ link, code }),
  },
  memberElsewhere: {
    level: 'warn',
    text: ({ peer, dialed, from }) =>
      `node ${peer} is unreachable at ${dialed} but connects from ${from}: if it has moved, run kvorum member move ${peer} <host:port>`,
    rateLimitKey: peerRateLimitKey,
  },
  otherCopyFound: {
    level: 'error',
    text: ({ peer, address }) =>
      `node ${peer} at ${address} belongs to another running copy of this cluster and is not advertised to clients: give a copy new addresses for all members`,
    rateLimitKey: peerRateLimitKey,
  },
  peerTwice: {
    level: 'error',
    text: ({ peer }) =>
      `two processes are running as node ${peer}: stop the one that uses a copy of the data directory`,
    fields: ({ peer }) => ({ peer }),
    rateLimitKey: peerRateLimitKey,
  },
  termRefused: {
    level: 'error',
    text: ({ peer, term, known }) =>
      `node ${peer} sent term ${term}, far above the highest known term ${known}: ignoring the message until a new handshake confirms the term; if this repeats, check that node's memory and network`,
    fields: ({ peer, term, known }) => ({ peer, term, known }),
    rateLimitKey: peerRateLimitKey,
  },
  frameNotEncoded: { level: 'error', text: () => 'failed to encode a frame' },
  streamFailed: {
    level: 'error',
    text: ({ reason }) => `a stream failed: ${reason}`,
    rateLimitKey: ({ topic }) => topic,
  },
  clientClosed: {
    level: 'debug',
    text: ({ message }) => `client connection closed: ${message}`,
    fields: ({ link, code }) => ({ link, code }),
  },
  peerUnreachable: {
    level: 'warn',
    text: ({ peerId, address, reason }) => `cannot reach node ${peerId} at ${address}: ${reason}`,
    rateLimitKey: ({ peerId }) => peerId,
  },
  linkGone: { level: 'debug', text: () => 'link closed' },
  peerRefused: {
    level: 'warn',
    text: ({ peerId, reason }) => `cannot connect to node ${peerId}: ${reason}`,
    fields: ({ peerId, address }) => ({ peer: peerId, address }),
    rateLimitKey: ({ peerId }) => peerId,
  },
  certificateRefused: {
    level: 'warn',
    text: ({ address, reason }) => `rejected a connection from ${address}: ${reason}`,
    isUnauthenticated: true,
  },
  // Watches.
  watchFellBehind: { level: 'debug', text: () => 'a watch fell behind and will catch up from history' },
  historyTold: {
    level: 'debug',
    text: ({ watches, caughtUp }) =>
      `sent past events to ${watches} lagging watches; ${caughtUp} of them have caught up`,
  },
  buffersFull: {
    level: 'warn',
    text: ({ heldBytes, bytesMax, closed }) =>
      `connections buffered ${heldBytes} bytes, over limits.bufferedBytesMax (${bytesMax}): closed the ${closed} with the largest buffers`,
    isUnauthenticated: true,
  },
  reconnectStorm: {
    level: 'warn',
    text: ({ abandoned }) =>
      `more clients are connecting than this node can admit (${abandoned} connections were just closed unused); it accepts fewer at a time until they are in, and more CPU would shorten that`,
  },
  reconnectStormEnded: {
    level: 'info',
    text: ({ durationMs, served, abandoned }) =>
      `accepting connections at the full rate again after ${durationMs} ms, in which ${served} were served and ${abandoned} were closed unused`,
  },
  httpServerFailed: { level: 'error', text: () => 'HTTP server failed' },
  drainTimedOut: {
    level: 'warn',
    text: ({ connections, timeoutMs }) =>
      `stopping although ${connections} HTTP or gRPC connections are still busy after ${timeoutMs} ms; their calls will fail`,
  },
  grpcProtocolError: {
    level: 'warn',
    text: ({ address, code, reason }) => `closed the gRPC connection from ${address} with ${code}: ${reason}`,
    isUnauthenticated: true,
  },
  httpRequestFailed: { level: 'error', text: () => 'HTTP request failed', isUnauthenticated: true },
  // Snapshots.
  snapshotSendBegun: {
    level: 'info',
    text: ({ peer }) => `sending a snapshot to node ${peer}`,
    rateLimitKey: peerRateLimitKey,
  },
  snapshotOutpaced: {
    level: 'warn',
    text: ({ peer, sentBytesPerSecond, writtenBytesPerSecond }) =>
      `the snapshot for node ${peer} is not gaining on the writers: ${sentBytesPerSecond} bytes per second are sent and ${writtenBytesPerSecond} written; reduce the writes, or check that node's disk and link`,
    rateLimitKey: peerRateLimitKey,
  },
  snapshotDelivered: { level: 'info', text: ({ peer }) => `node ${peer} has stored the snapshot` },
  snapshotSendFailed: {
    level: 'warn',
    text: ({ peer, reason }) => `failed to send a snapshot to node ${peer}: ${reason}`,
    fields: ({ peer, sendingId, bytesSent }) => ({ peer, sendingId, bytesSent }),
    rateLimitKey: peerRateLimitKey,
  },
  snapshotOffered: {
    level: 'info',
    text: ({ peer }) => `receiving a snapshot from node ${peer}`,
    rateLimitKey: peerRateLimitKey,
  },
  snapshotProgress: {
    level: 'info',
    text: ({ peer, percent, leftMs }) => {
      const progress = describeProgress({ percent, leftMs });
      return `the snapshot from node ${peer} is at ${progress}`;
    },
    fields: ({ peer, percent, leftMs = null }) => ({ peer, percent, leftMs }),
  },
  snapshotOfferUnneeded: {
    level: 'debug',
    text: ({ peer }) => `the snapshot offered by node ${peer} is not needed`,
    rateLimitKey: peerRateLimitKey,
  },
  snapshotReceiveFailed: {
    level: 'warn',
    text: ({ peer, reason }) => `failed to receive a snapshot from node ${peer}: ${reason}`,
    fields: ({ peer, sendingId }) => ({ peer, sendingId }),
    rateLimitKey: peerRateLimitKey,
  },
  snapshotArrived: { level: 'info', text: () => 'received a complete snapshot' },
  stagingDamaged: {
    level: 'error',
    text: ({ error }) => `removing the corrupt snapshot staging store: ${error}`,
    fields: detailFields,
  },
  stagingHasNoRoom: {
    level: 'warn',
    text: ({ error }) => `removing the snapshot staging store to free disk space: ${error}`,
    fields: detailFields,
  },
  stagingFailed: {
    level: 'warn',
    text: ({ error }) => `closing the snapshot staging store after an error: ${error}`,
    fields: detailFields,
  },
  stagingNotEnded: {
    level: 'warn',
    text: ({ error }) => `failed to clean up the snapshot staging store: ${error}`,
    fields: noFields,
  },
  stagingRemoved: {
    level: 'info',
    text: ({ why }) => `removed the snapshot staging store: ${removalReasons[why]}`,
    fields: noFields,
  },
  snapshotInstalling: {
    level: 'info',
    text: () => 'installing a snapshot, which replaces the log and the store',
  },
  snapshotInstalled: { level: 'info', text: () => 'snapshot installed' },
  snapshotUnneeded: {
    level: 'info',
    text: () => 'the snapshot is not needed: the log has already caught up',
  },
  snapshotUnusable: {
    level: 'error',
    text: ({ error }) => `discarding an unusable snapshot: ${error}`,
    fields: ({ store }) => ({ store }),
  },
  installHasNoRoom: {
    level: 'error',
    text: ({ error }) =>
      `not enough disk space to install a snapshot: ${error}; free some space (the install will be retried)`,
    fields: ({ store }) => ({ store }),
  },
  snapshotNotRemoved: {
    level: 'warn',
    text: ({ error }) => `failed to remove the snapshot: ${error}`,
    fields: noFields,
  },
  unusedStoreNotRemoved: {
    level: 'warn',
    text: ({ error }) => `failed to remove an unused store: ${error}`,
    fields: noFields,
  },
  // The data directory and the WAL.
  folderNarrowed: {
    level: 'warn',
    text: ({ mode }) =>
      `the data directory was accessible to other accounts (mode ${mode}), which may have read it; changed its mode to 0700`,
    fields: ({ directory }) => ({ directory }),
  },
  folderOpenToOthers: {
    level: 'warn',
    text: ({ mode, error }) =>
      `the data directory is accessible to other accounts (mode ${mode}) and its mode cannot be changed: ${error}; use a directory that this account owns`,
    fields: ({ directory }) => ({ directory }),
  },
  descriptorsShort: {
    level: 'warn',
    conditionKey: 'descriptors',
    text: ({ action, errno }) =>
      `no file descriptor to ${action} (${errno}): retrying; raise ulimit -n if this happens often`,
    rateLimitKey: diskRateLimitKey,
  },
  descriptorsAgain: {
    level: 'info',
    conditionKey: 'descriptors',
    text: () => 'file descriptors are available again',
    rateLimitKey: diskRateLimitKey,
  },
  tornTailCut: { level: 'warn', text: () => 'truncated a torn write left at the end of the log by a crash' },
} satisfies { readonly [K in NodeEventKind]: LogMessage<NodeEventByKind<K>> };

/** The event kinds that anyone who can reach the port can trigger. */
export type UnauthenticatedEventKind = {
  [K in NodeEventKind]: (typeof logMessages)[K] extends { readonly isUnauthenticated: true } ? K : never;
}[NodeEventKind];

const messageByKind: { readonly [K in NodeEventKind]: LogMessage<NodeEventByKind<K>> } = logMessages;

export const nodeEventKinds = Object.keys(logMessages) as readonly NodeEventKind[];

export function logMessageFor(event: NodeEvent): LogMessage<NodeEvent> {
  return messageByKind[event.kind];
}
