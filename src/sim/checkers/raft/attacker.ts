// A simulator check that an attacker who can reach every node but lacks the cluster secret has no effect.
// While a node handles the attacker's message, the node must not close any other link or pass any peer input
// to Raft, so no term, vote, log or connection can be affected. An unauthenticated peer may learn only node
// names, its link's nonce and error messages.

import type { NodeId } from '../../../base/env.js';
import { toHex } from '../../../base/bytes.js';
import type { Input } from '../../../raft/io.js';
import { decodeBootstrap } from '../../../wire/commands/entry-codec.js';
import type { PeerBootstrap, PeerFrame } from '../../../wire/peers/frames.js';
import type { Violations } from '../violations.js';

/** The Raft inputs that originate from peers. */
const peerInputKinds: readonly Input['kind'][] = ['message', 'peerDown', 'peerUp', 'peerReset', 'snapshotEnded'];

export class AttackerChecker {
  private readonly violations: Violations;
  private readonly attackerHost: string;
  private readonly isMember: (nodeId: string) => boolean;
  /** Whether the cluster uses mTLS. If so, the attacker must receive nothing at all. */
  usesMutualTls = false;
  /** The node that is handling the attacker's input in the current event. */
  private receivingNode: NodeId | undefined;
  /** Maps each secret value to its description. */
  private readonly descriptionBySecret = new Map<string, string>();

  /**
   * `attacker` is the attacker's host name. `isMember` returns whether a node belongs to a cluster; one that
   * does not has nothing to hide, and no secret to authenticate peers with.
   */
  constructor(violations: Violations, attackerHost: string, isMember: (nodeId: string) => boolean) {
    this.violations = violations;
    this.attackerHost = attackerHost;
    this.isMember = isMember;
  }

  onEventStart(): void {
    this.receivingNode = undefined;
  }

  onReceived(from: string, by: NodeId): void {
    if (from === this.attackerHost) this.receivingNode = by;
  }

  /** Called when a node closes a peer link. */
  onLinkClosed(by: NodeId, to: string, reason: string): void {
    if (to === this.attackerHost) this.checkNoLeak(by, reason);
    else if (this.receivingNode === by && this.isMember(by))
      this.addViolation(by, `the node closed its link with ${to} as a result: ${reason}`);
  }

  /** Called after each Raft step. */
  onRaftStep(nodeId: NodeId, input: Input): void {
    if (this.receivingNode !== nodeId || !peerInputKinds.includes(input.kind)) return;
    const what = input.kind === 'message' ? `a ${input.message.kind}` : input.kind;
    this.addViolation(nodeId, `Raft received ${what} as a result`);
  }

  /** Records the secrets in a bootstrap frame, which the attacker must never receive. */
  recordSecrets({ bootstrap, secret }: PeerBootstrap): void {
    if (this.descriptionBySecret.size > 0) return;
    const { clusterId, members } = decodeBootstrap(bootstrap);
    this.descriptionBySecret.set(toHex(secret), 'the secret of the cluster');
    this.descriptionBySecret.set(clusterId, "the cluster's id");
    for (const { nodeId, instanceId } of members)
      this.descriptionBySecret.set(instanceId, `the instance id of ${nodeId}`);
  }

  onSentToAttacker(by: NodeId, frame: PeerFrame): void {
    if (this.usesMutualTls)
      this.addViolation(by, `the node sent a ${frame.kind} frame to the attacker, which has no member certificate`);
    else if (frame.kind === 'refusal') this.checkNoLeak(by, frame.message);
    else if (frame.kind !== 'hello')
      this.addViolation(by, `the node sent a ${frame.kind} frame to the attacker, which is unauthenticated`);
    else if (frame.instanceId !== undefined && this.isMember(by))
      this.addViolation(by, "the node's handshake revealed its instance ID");
  }

  private checkNoLeak(by: NodeId, text: string): void {
    for (const [secret, what] of this.descriptionBySecret)
      if (text.includes(secret)) this.addViolation(by, `the node revealed ${what}`);
    if (/\bterm \d/.test(text)) this.addViolation(by, `the node revealed its Raft term: ${text}`);
  }

  private addViolation(where: NodeId, what: string): void {
    this.violations.add('stranger', where, `an attacker contacted the node, and ${what}`);
  }
}
