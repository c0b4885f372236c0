// Drives the node's lifecycle: opens the data directory, bootstraps the cluster, waits for peers before
// repairing corruption, and replaces the replica when a snapshot is installed. All lifecycle state
// transitions (standing.ts) happen here. One file names the store and log in use (storage/folder/current.ts).
// Any error thrown here stops the node, which must not serve from a state it does not understand.

import { assert, assertNever } from '../../base/assert.js';
import { toHex } from '../../base/bytes.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { memberChangesLevel, type Software } from '../../kv/format-level.js';
import type { Stores } from '../../kv/store.js';
import { clearLog, firstCurrent, nextLogName, writeCurrent } from '../../storage/folder/current.js';
import { noteOf, readNote, writeNote } from '../../storage/folder/damage.js';
import { isNoSpace } from '../../storage/disk/no-space.js';
import type { Formation } from '../../wire/commands/entry-codec.js';
import type { ServerHello } from '../../wire/clients/answers.js';
import type { NodeStatus } from '../../wire/clients/status.js';
import type { PeerFormation, PeerHello, PeerRefusal } from '../../wire/peers/frames.js';
import { formOnDisk, openFolder, reportDifferences, type Folder, type OpenedLog } from './boot.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { Contain } from '../containment.js';
import type { ServerEnv } from '../events.js';
import type { Clients } from '../front/clients.js';
import { FirstStart, type FormingStep } from './forming.js';
import { formationFrame, memberSide, serverHelloOf, unformedSide } from './greeting.js';
import type { MembersAt } from '../cluster/formation-record.js';
import {
  outdatedBy,
  refuseLevel,
  refusePeer,
  refuseRemoved,
  turnedAwayFor,
  type OwnIdentity,
} from '../cluster/identity.js';
import { Installer, noSpacePauseMs } from './install.js';
import type { NodeConfig } from '../config/node-config.js';
import { OwnRecord } from './own-record.js';
import {
  openPair,
  removeUnusedStores,
  type OpenedFolder,
  type OpenedStore,
  type PairOptions,
} from './pair.js';
import type { OwnSide, ProvedPeer } from '../peers/own-side.js';
import type { Peers } from '../peers/peers.js';
import { ClusterSecret } from '../peers/secret.js';
import { statusOf } from './status.js';
import { rebuildPair, unrepairable, type NewPair } from './rebuild.js';
import { RecoveryWait } from './recovery-wait.js';
import { Replacements } from './replacements.js';
import type { ExpectedNode } from '../members/newcomers.js';
import { Replica, type ReplicaOptions } from '../replica/replica.js';
import { reportCatchingUp, sentThrough } from '../snapshots/figures.js';
import {
  formatLevelOf,
  formationOf,
  storeOf,
  type Forming,
  type Recovering,
  type Running,
  type Standing,
} from './standing.js';

export interface LifeOptions {
  /**
   * Disk, timers and stores are wrapped in the error boundary: an error thrown in their callbacks stops the
   * node.
   */
  readonly env: ServerEnv;
  readonly stores: Stores;
  readonly nodeId: NodeId;
  /** The name in the data directory, if it differs from `nodeId`. */
  readonly name?: string | undefined;
  readonly view: ClusterView;
  readonly config: NodeConfig;
  /** The formats that this build supports. */
  readonly software: Software;
  readonly version: string;
  readonly pid: number;
  /** Warnings from outside the node, such as an expiring certificate; empty if there are none. */
  readonly trouble: () => string;
  readonly clients: Pick<Clients, 'notifyLeader' | 'greetAgain' | 'closeAll'>;
  readonly peers: Peers;
  /** Called for each new replica. */
  readonly createServices: ReplicaOptions['createServices'];
  /** A node that the cluster expects to join has connected. Called only while a replica runs. */
  expectMember(node: ExpectedNode): void;
  fail(error: Error): void;
  wake(): void;
  /** The set of peers or their addresses may have changed. */
  membersChanged(): void;
  /** The error boundary: an error thrown by the callback stops the node. */
  readonly contain: Contain;
}

const missingMembersReportMs = 5_000;
const idBytes = 16;

export class Life {
  private readonly options: LifeOptions;
  private readonly env: ServerEnv;
  private readonly disk: PairOptions;
  private readonly replacements = new Replacements();
  private now: Standing = { kind: 'opening', current: firstCurrent };
  private generationCount = 0;
  private readonly record: OwnRecord;

  constructor(options: LifeOptions) {
    this.options = options;
    const { env, nodeId, name, config, software, stores } = options;
    this.env = env;
    const onFailure = (error: Error): void => options.fail(error);
    this.disk = { env, nodeId, name, config, software, onFailure, stores };
    const { disk, timers } = env;
    this.record = new OwnRecord({ disk, timers, isEnding: () => this.replacements.isEnding });
  }

  get standing(): Standing {
    return this.now;
  }

  /** The lifecycle state if it is `running`; otherwise `undefined`. */
  get running(): Running | undefined {
    return this.now.kind === 'running' ? this.now : undefined;
  }

  /** How many times a snapshot or a repair has replaced the store and log in this process. */
  get generation(): number {
    return this.generationCount;
  }

  /** This node's local status. All callers get it from here. */
  status(): NodeStatus {
    return statusOf(this.options, this.now);
  }

  /** Opens the data directory and enters the matching state. Calls `opened` once peers may connect. */
  open(opened: () => void): void {
    const { nodeId, view } = this.options;
    const folder = openFolder(this.disk);
    this.now = { kind: 'opening', current: folder.current };
    const incarnation = toHex(this.env.entropy.bytes(idBytes));
    const { formatLevelMax } = this.options.software;
    const { memberIds } = view;
    const own = { nodeId, instanceId: folder.instanceId, incarnation, formatLevelMax, memberIds };
    removeUnusedStores(this.env, this.disk.stores, folder.current, () => {
      openPair(this.disk, folder, (error, found, current) => {
        if (found === undefined)
          throw error ?? new KvorumError('INTERNAL', 'opening the storage returned no result');
        if (this.replacements.isEnding) return;
        this.now = { kind: 'opening', current };
        this.begin(own, { ...folder, current }, found);
        opened();
      });
    });
  }

  /** Blocks new storage replacements and calls `done` once none is in progress. */
  settle(done: () => void): void {
    this.replacements.settle(done);
  }

  /** Stops the replica, closes its log and the store, then calls `done`. */
  close(done: (error: Error | undefined) => void): void {
    const opened = storeOf(this.now);
    const closeStore = (error: Error | undefined): void => {
      if (opened === undefined) done(error);
      else opened.store.close((closeError) => done(error ?? closeError));
    };
    if (this.now.kind === 'running') this.now.replica.close(closeStore);
    else closeStore(undefined);
  }

  /** Writes a corruption marker, because the next start might not detect the corruption by itself. */
  noteDamage(error: Error): void {
    const formation = formationOf(this.now);
    const { current } = this.now;
    const damage = noteOf(error, current);
    const isAlone = this.options.view.others.length === 0;
    if (damage === undefined || formation === undefined || isAlone) return;
    const { disk, report } = this.env;
    try {
      if (readNote(disk, current)?.message === damage.message) return;
      writeNote(disk, damage);
      report({ kind: 'damageNoted', damage });
    } catch (problem) {
      report({ kind: 'damageNotNoted', damage, error: (problem as Error).message });
    }
  }

  // ---- handshakes with peers and clients

  /** This node's identity in peer handshakes. */
  own(): OwnSide {
    const standing = this.now;
    switch (standing.kind) {
      case 'opening':
        throw stillOpening();
      case 'forming':
        return unformedSide(standing.own);
      case 'recovering':
        return this.memberSide(standing, undefined, true);
      case 'running': {
        const { currentTerm, isCatchingUp } = standing.replica.raft;
        return this.memberSide(standing, currentTerm, isCatchingUp);
      }
      default:
        return assertNever(standing);
    }
  }

  /** `undefined` unless the node can serve requests. */
  serverHello(): ServerHello | undefined {
    const { running } = this;
    if (running === undefined || running.replica.isHalted) return undefined;
    return serverHelloOf(this.options.view, running);
  }

  /** Validates an unauthenticated hello (server/peers/peers.ts). */
  judgeHello(hello: PeerHello): PeerRefusal | undefined {
    const standing = this.now;
    if (standing.kind === 'opening') throw stillOpening();
    const { view } = this.options;
    return refusePeer(standing.own, formationOf(standing), hello, view);
  }

  /** Validates an authenticated member. */
  judge(peer: ProvedPeer): PeerRefusal | undefined {
    const standing = this.memberNow();
    const { own } = standing;
    if (this.options.view.isRemoved(peer.nodeId)) return refuseRemoved(peer.nodeId);
    // Older software would ignore membership changes and use the bootstrap configuration.
    const least = this.options.view.claim === undefined ? 0 : memberChangesLevel;
    const refusal = refuseLevel(own, Math.max(least, formatLevelOf(standing)), peer);
    if (refusal !== undefined) return refusal;
    const error = outdatedBy(own, peer);
    if (error === undefined) return undefined;
    this.options.fail(error);
    // Not `FORMAT`, which would stop the peer although its software is new enough.
    return { kind: 'refusal', code: 'PROTOCOL', message: error.message };
  }

  /** A member has authenticated, so its claims are current. */
  heard(peer: ProvedPeer, hasLost: boolean): void {
    const standing = this.memberNow();
    this.options.contain(() => {
      const { nodeId, members, membersIndex = 0, areMembersDecided = false } = peer;
      const claim = members && { members, membersIndex, areMembersDecided };
      if (this.options.view.heard(nodeId, claim)) this.options.membersChanged();
      if (hasLost) {
        this.env.report({ kind: 'peerReset', peer: peer.nodeId });
        if (standing.kind === 'running') standing.replica.peerReset(peer.nodeId);
      }
      if (standing.kind === 'recovering') standing.wait.heard(peer);
    });
  }

  /** While this node is empty, a peer reported at its address that it is empty too. */
  peerEmpty(hello: PeerHello): void {
    this.whileForming(({ firstStart }) => firstStart.heard(hello));
  }

  peerEmptyGone(peer: NodeId): void {
    if (this.now.kind === 'forming') this.now.firstStart.gone(peer);
  }

  /** The node at a member's address rejected this empty node. */
  turnedAway(refusal: PeerRefusal): void {
    this.whileForming(() => {
      const error = turnedAwayFor(refusal);
      return error === undefined ? { kind: 'wait' } : { kind: 'stop', error };
    });
  }

  /** A member sent this empty node its membership. */
  told(peer: NodeId, frame: PeerFormation): void {
    this.whileForming(({ firstStart }) => firstStart.told(peer, frame));
  }

  /**
   * The membership frame for an empty peer that is a founding member or has been added since. A peer that may
   * join but has not been added yet is queued for that, and gets `undefined`.
   */
  formationFrame(peer: NodeId, instanceId: string, echoes: readonly Uint8Array[]): PeerFormation | undefined {
    const standing = this.memberNow();
    const { view } = this.options;
    const level = formatLevelOf(standing);
    if (standing.formation.members.some((member) => member.instanceId === instanceId)) {
      return formationFrame(this.record.membership, level, echoes, undefined);
    }
    if (view.hasApplied(instanceId)) {
      // The peer persists this membership and can never roll it back, so it must be committed.
      if (view.claim?.areMembersDecided !== true) return undefined;
      return formationFrame(this.record.membership, level, echoes, view.claim);
    }
    const address = view.addressOf(peer);
    if (standing.kind === 'running' && address !== undefined) {
      this.options.expectMember({ name: peer, instanceId, address });
    }
    return undefined;
  }

  private whileForming(next: (forming: Forming) => FormingStep): void {
    const forming = this.now;
    if (forming.kind !== 'forming') return;
    const step = next(forming);
    // A bootstrap failure must stop this node, not just close the link that triggered it.
    this.options.contain(() => this.takeFormingStep(forming, step));
  }

  private memberNow(): Recovering | Running {
    const { now } = this;
    assert(
      now.kind === 'recovering' || now.kind === 'running',
      `expected a member, but the lifecycle state is ${now.kind}`,
    );
    return now;
  }

  private memberSide(
    standing: Recovering | Running,
    currentTerm: number | undefined,
    catchingUp: boolean,
  ): OwnSide {
    const { claim: members } = this.options.view;
    const claim = { formatLevel: formatLevelOf(standing), currentTerm, catchingUp, ...members };
    return memberSide(standing.own, this.record.membership, claim);
  }

  // ---- from the data directory to a running replica

  private begin(own: OwnIdentity, { record, current }: Folder, found: OpenedFolder): void {
    const formation = record?.formation;
    if (record !== undefined) this.record.begin(record);
    // A node that has just joined has only this record to find its peers.
    this.hearNoted(record?.members);
    this.options.view.admit(record?.admits ?? []);
    if (record !== undefined) reportDifferences(this.env.report, this.options.view.members, record);
    if (found.kind === 'damaged') this.recover(own, formation, found);
    else if (formation === undefined || found.log === undefined) this.form(own, found.opened);
    else this.run(own, formation, { current, opened: found.opened, log: found.log });
  }

  private hearNoted(noted: MembersAt | undefined): void {
    const { view, nodeId } = this.options;
    if (noted === undefined) return;
    view.heard(nodeId, { members: noted.payload, membersIndex: noted.index, areMembersDecided: true });
  }

  private form(own: OwnIdentity, opened: OpenedStore): void {
    const { current } = this.now;
    const drawClusterId = (): string => toHex(this.env.entropy.bytes(idBytes));
    const drawSecret = (): ClusterSecret => ClusterSecret.draw(this.env.entropy);
    const firstStart = new FirstStart({ own, view: this.options.view, drawClusterId, drawSecret });
    const forming: Forming = { kind: 'forming', own, current, opened, firstStart };
    this.now = forming;
    this.takeFormingStep(forming, firstStart.begin());
    this.reportMissingMembers(forming);
  }

  private takeFormingStep({ own, current, opened }: Forming, step: FormingStep): void {
    if (this.replacements.isEnding) return;
    switch (step.kind) {
      case 'wait':
        return;
      case 'stop':
        throw step.error;
      case 'join': {
        const { formation } = step.membership;
        const log = formOnDisk(this.disk, step.membership, current, opened.stateMachine);
        this.record.begin(step.membership);
        this.hearNoted(step.membership.members);
        this.run(own, formation, { current, opened, log });
        // All handshakes presented this node as empty. Repeating them also announces the cluster to the
        // peers.
        this.options.peers.reconnectAll('the cluster is formed');
        return;
      }
      default:
        return assertNever(step);
    }
  }

  private reportMissingMembers(forming: Forming): void {
    this.env.timers.set(missingMembersReportMs, () => {
      if (this.now !== forming) return;
      const { missing } = forming.firstStart;
      this.env.report({ kind: 'formingWaits', missing });
      this.reportMissingMembers(forming);
    });
  }

  private recover(
    own: OwnIdentity,
    formation: Formation | undefined,
    { damage, opened }: Extract<OpenedFolder, { kind: 'damaged' }>,
  ): void {
    const { nodeId, view } = this.options;
    if (formation !== undefined) this.followKnownMembers(formation, opened);
    if (formation === undefined || view.others.length === 0) {
      throw unrepairable(damage, formation !== undefined);
    }
    const { report, timers } = this.env;
    const { current } = this.now;
    const rebuild = (floor: number): void => {
      if (this.replacements.isEnding) return;
      this.replacements.begin();
      rebuildPair(this.disk, { formation, current, damage, opened, floor }, (error, pair) => {
        if (pair === undefined) {
          if (!isNoSpace(error)) throw error ?? new KvorumError('INTERNAL', 'the repair returned no result');
          report({ kind: 'repairHasNoRoom', error: error?.message ?? '', againMs: noSpacePauseMs });
          timers.set(noSpacePauseMs, () => rebuild(floor));
          this.replacements.end(() => undefined);
          return;
        }
        this.replacePair(own, formation, pair, () => undefined);
        // The earlier handshakes carried no term.
        this.options.peers.reconnectAll('the damaged disk is replaced');
      });
    };
    const hasStore = opened !== undefined;
    const wait = new RecoveryWait({
      ...{ nodeId, view, damage, hasStore, report, timers, rebuild },
      askAgain: () => this.options.peers.hearAnew('this node waits to hear who the members are now'),
    });
    this.now = { kind: 'recovering', own, formation, current, opened, wait };
  }

  /** Without a usable log, uses the newer of the memberships in the store and in `cluster.json`. */
  private followKnownMembers(formation: Formation, opened: OpenedStore | undefined): void {
    const { view } = this.options;
    const stored = opened?.stateMachine.configuration;
    const noted = this.record.membership.members;
    const known = (stored?.index ?? 0) > (noted?.index ?? 0) ? stored : noted;
    if (known !== undefined) view.apply(known);
    view.follow(view.firstConfiguration(formation, known?.payload), known?.index ?? 0);
  }

  private run(own: OwnIdentity, formation: Formation, pair: NewPair): void {
    const before = this.running;
    const { current, opened, log } = pair;
    const { peers } = this.options;
    this.env.report({ kind: 'replicaStarted', clusterId: formation.clusterId });
    // A snapshot may have changed the membership.
    const { configuration } = opened.stateMachine;
    if (configuration !== undefined) this.record.note(configuration);
    const replica = this.createReplica(formation, current.catchingUp, opened, log);
    const running: Running = {
      kind: 'running',
      own,
      formation,
      current,
      opened,
      wal: log.wal,
      replica,
      installer: before?.installer ?? this.createInstaller(),
      isInstalling: false,
      sentBefore: sentThrough(before),
    };
    this.now = running;
    for (const { nodeId } of this.options.view.others) if (peers.isUp(nodeId)) replica.peerUp(nodeId);
    reportCatchingUp(this.env, replica);
  }

  private createReplica(
    formation: Formation,
    isCatchingUp: boolean,
    opened: OpenedStore,
    { wal, recovered }: OpenedLog,
  ): Replica {
    const { nodeId, view, config, software, clients, peers } = this.options;
    return new Replica({
      env: this.env,
      nodeId,
      config,
      software,
      formation,
      ...opened,
      wal,
      recovered,
      clients,
      peers,
      view,
      isCatchingUp,
      createServices: this.options.createServices,
      caughtUp: () => this.noteCaughtUp(),
      membership: () => this.record.membership,
      noteMembers: (members) => this.record.note(members),
      membersChanged: () => this.options.membersChanged(),
      noteDamage: (error) => this.noteDamage(error),
      status: () => this.status(),
      fail: (error) => this.options.fail(error),
      wake: () => this.options.wake(),
    });
  }

  private noteCaughtUp(): void {
    const running = this.runningNow();
    const current = { ...running.current, catchingUp: false };
    writeCurrent(this.env.disk, current);
    running.current = current;
    this.env.report({ kind: 'votesAgain' });
    // New handshakes let the leader count this voter again in membership changes.
    this.options.peers.reconnectAll('this node votes again');
  }

  // ---- replacing the store and the log

  private createInstaller(): Installer {
    const { peers, clients } = this.options;
    return new Installer(this.disk, {
      isEnding: () => this.replacements.isEnding,
      running: () => this.runningNow(),
      send: (peer, frame) => peers.sendSnapshot(peer, frame),
      begun: () => {
        this.replacements.begin();
        this.runningNow().isInstalling = true;
      },
      endReplica: (done) => {
        clients.closeAll('the node installs a snapshot');
        this.close((error) => {
          // Writes that failed on a full disk were never acknowledged, so nothing is lost.
          const isLost = error !== undefined && !KvorumError.is(error, 'NO_SPACE');
          done(error, isLost ? undefined : this.runningNow().replica.promises);
        });
      },
      ended: (pair, released) => {
        const running = this.runningNow();
        running.isInstalling = false;
        if (pair === undefined) this.replacements.end(released);
        else this.replacePair(running.own, running.formation, pair, released);
      },
    });
  }

  private runningNow(): Running {
    assert(
      this.now.kind === 'running',
      `expected a running replica, but the lifecycle state is ${this.now.kind}`,
    );
    return this.now;
  }

  /** Continues with a new store and log, removes the old ones, then calls `done`. */
  private replacePair(own: OwnIdentity, formation: Formation, pair: NewPair, done: () => void): void {
    this.generationCount++;
    this.run(own, formation, pair);
    // The new store and log may hold configuration changes that this node never applied.
    this.options.membersChanged();
    // Cleared synchronously, because the next replacement creates its log there.
    clearLog(this.env.disk, nextLogName(pair.current));
    removeUnusedStores(this.env, this.disk.stores, pair.current, () => this.replacements.end(done));
  }
}

function stillOpening(): KvorumError {
  return new KvorumError('UNAVAILABLE', 'the node is still opening its data');
}
