// Peer links: nothing is revealed or accepted before both sides have authenticated, an unauthenticated link
// replaces nothing, and a member's newer process replaces the older one immediately. Also what a member may
// send.

import { createHmac } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import {
  buildAcceptorProof,
  buildHandshakeContext,
  buildHello,
  buildProof,
  type MemberIdentity,
} from '../../../src/server/peers/local-identity.js';
import { snapshotBacklogBytesMax, termJumpMax } from '../../../src/server/peers/peers.js';
import { ClusterSecret } from '../../../src/server/peers/secret.js';
import { encodeBootstrap } from '../../../src/wire/commands/entry-codec.js';
import type { PeerBootstrap, PeerFrame } from '../../../src/wire/peers/frames.js';
import { authTranscript } from '../../../src/wire/peers/auth-transcript.js';
import { Bench, cursor, emptySide, bootstrap, memberSide, nonceOf, secret } from './peers-world.js';

const claims = (letter: string, catchingUp = false): MemberIdentity => {
  return memberSide('n2', { incarnation: letter.repeat(32), catchingUp });
};
const leakedSecrets = (value: unknown): string[] => {
  const text = JSON.stringify(value, (_key, item: unknown) =>
    item instanceof Uint8Array ? Buffer.from(item).toString('hex') : item,
  );
  const secrets = [
    bootstrap.clusterId,
    secret.toStoredText(),
    'a'.repeat(32),
    'incarnation',
    'currentTerm',
    ...bootstrap.members.map(({ instanceId }) => instanceId),
  ];
  return secrets.filter((word) => text.includes(word));
};

describe('two members authenticate', () => {
  test('on an inbound and on an outbound link', () => {
    const bench = new Bench();
    bench.accept(1);
    expect(bench.take(1).map(({ kind }) => kind)).toEqual(['proof']);
    bench.dial(2);
    expect(bench.closed).toEqual([]);
    expect(bench.up).toEqual(['n2']);
    expect(bench.authentications.map(({ peer }) => peer)).toEqual(['n2', 'n2']);
    bench.receive(1, cursor);
    expect(bench.received).toEqual([{ peer: 'n2', frame: cursor }]);
  });

  test('by HMAC-SHA256, keyed with the secret', () => {
    const side = memberSide('n2');
    const hello = buildHandshakeContext(side, buildHello(side, 'n1', nonceOf(1)), buildHello(side, 'n2', nonceOf(2)));
    const input = authTranscript('acceptor', hello, undefined);
    const expected = createHmac('sha256', secret.toWireBytes()).update(input).digest();
    expect(Buffer.from(buildAcceptorProof(side, hello))).toEqual(expected);
  });

  test('and a proof depends on the side, both hellos, both identities and the claim', () => {
    const side = memberSide('n2');
    const dialer = buildHello(side, 'n1', nonceOf(1));
    const acceptor = buildHello(memberSide('n1'), 'n2', nonceOf(2));
    const hello = buildHandshakeContext(side, dialer, acceptor);
    const { claim } = side;
    const all = [
      authTranscript('dialer', hello, claim),
      authTranscript('acceptor', hello, claim),
      authTranscript('acceptor', hello, undefined),
      authTranscript('dialer', { ...hello, clusterId: 'd' }, claim),
      authTranscript('dialer', { ...hello, dialerInstanceId: 'd' }, claim),
      authTranscript('dialer', { ...hello, acceptorInstanceId: 'd' }, claim),
      authTranscript('dialer', { ...hello, dialer: { ...dialer, nonce: nonceOf(3) } }, claim),
      authTranscript('dialer', { ...hello, acceptor: { ...acceptor, nonce: nonceOf(3) } }, claim),
      authTranscript('dialer', { ...hello, dialer: { ...dialer, nodeId: 'n3' } }, claim),
      authTranscript('dialer', { ...hello, acceptor: { ...acceptor, nodeId: 'n3' } }, claim),
      authTranscript('dialer', { ...hello, dialer: { ...dialer, protocolMax: 99 } }, claim),
      authTranscript('dialer', hello, { ...claim, incarnation: 'f'.repeat(32) }),
      authTranscript('dialer', hello, { ...claim, currentTerm: 6 }),
      authTranscript('dialer', hello, { ...claim, formatLevel: 2 }),
      authTranscript('dialer', hello, { ...claim, catchingUp: true }),
    ].map((bytes) => Buffer.from(bytes).toString('hex'));
    expect(new Set(all).size).toBe(all.length);
  });

  test('with fresh nonces for each link', () => {
    const bench = new Bench();
    const nonces: string[] = [];
    for (let link = 1; link <= 3; link++) {
      bench.peers.onLinkAccepted(link);
      bench.receive(link, buildHello(memberSide('n2'), 'n1', nonceOf(100)));
      nonces.push(Buffer.from(bench.hello(link).nonce).toString('hex'));
      bench.peers.onLinkDialed(10 + link, 'n3');
      nonces.push(Buffer.from(bench.hello(10 + link).nonce).toString('hex'));
    }
    expect(new Set(nonces).size).toBe(6);
  });
});

describe('an unauthenticated peer', () => {
  const outsider = memberSide('n2', {}, new ClusterSecret(new Uint8Array(32).fill(1)));

  test('that dials learns only a node id and nonces, and its messages are ignored', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    const hello = buildHello(outsider, 'n1', nonceOf(100));
    bench.receive(1, hello);
    const frames = bench.take(1);
    expect(leakedSecrets(frames)).toEqual([]);
    const response = frames[0]?.kind === 'hello' ? frames[0] : expect.unreachable();
    bench.receive(1, buildProof(outsider, 'dialer', buildHandshakeContext(outsider, hello, response)));
    expect(bench.closed).toEqual([1]);
    expect(leakedSecrets([bench.sent, bench.reasons])).toEqual([]);
    expect(bench.authentications).toEqual([]);
  });

  test('that listens at the address of a member learns no more', () => {
    const bench = new Bench();
    bench.peers.onLinkDialed(1, 'n2');
    const dialer = bench.hello(1);
    const acceptor = buildHello(outsider, 'n1', nonceOf(100));
    const hello = buildHandshakeContext(outsider, dialer, acceptor);
    bench.receive(1, { ...acceptor, proof: buildAcceptorProof(outsider, hello) });
    expect(bench.sent).toEqual([]);
    expect(bench.closed).toEqual([1]);
    expect(leakedSecrets([dialer, bench.reasons])).toEqual([]);
    expect(bench.up).toEqual([]);
  });

  test('that responds without a proof is rejected', () => {
    const bench = new Bench();
    bench.peers.onLinkDialed(1, 'n2');
    bench.receive(1, buildHello(memberSide('n2'), 'n1', nonceOf(100)));
    expect(bench.sent.map(({ frame }) => frame.kind)).toEqual(['hello']);
    expect(bench.closed).toEqual([1]);
  });

  test('cannot reflect the proof of the member that it talks to', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    const hello = buildHello(memberSide('n2'), 'n1', nonceOf(100));
    bench.receive(1, hello);
    const { proof } = bench.hello(1);
    bench.receive(1, { kind: 'proof', ...memberSide('n2').claim, proof: proof ?? expect.unreachable() });
    expect(bench.closed).toEqual([1]);
    // The nonce that this node generated for an outbound link, reflected on another link.
    bench.peers.onLinkDialed(2, 'n2');
    const own = bench.hello(2);
    bench.peers.onLinkAccepted(3);
    bench.receive(3, buildHello(memberSide('n2'), 'n1', own.nonce));
    const reflected = bench.hello(3);
    bench.receive(2, { ...buildHello(memberSide('n2'), 'n1', reflected.nonce), proof: reflected.proof });
    expect(bench.closed).toEqual([1, 2]);
    expect(bench.sent).toEqual([]);
  });

  test('cannot replay a handshake from an earlier link', () => {
    const bench = new Bench();
    const side = memberSide('n2');
    bench.peers.onLinkAccepted(1);
    const hello = buildHello(side, 'n1', nonceOf(100));
    bench.receive(1, hello);
    const recorded = buildProof(side, 'dialer', buildHandshakeContext(side, hello, bench.hello(1)));
    bench.receive(1, recorded);
    expect(bench.authentications).toHaveLength(1);
    bench.peers.onLinkAccepted(2);
    bench.receive(2, hello);
    bench.receive(2, recorded);
    expect(bench.closed).toEqual([2]);
    expect(bench.authentications).toHaveLength(1);
  });

  test('has no frame processed, and replaces no link', () => {
    const bench = new Bench();
    bench.accept(1);
    const vote = { kind: 'requestVote', from: 'n2', to: 'n1', term: 9 } as const;
    const last = { lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: true };
    bench.peers.onLinkAccepted(2);
    bench.receive(2, { kind: 'raft', message: { ...vote, ...last } });
    bench.peers.onLinkAccepted(3);
    bench.receive(3, buildHello(outsider, 'n1', nonceOf(100)));
    bench.receive(3, { kind: 'raft', message: { ...vote, ...last } });
    bench.peers.onLinkAccepted(4);
    bench.receive(4, buildHello(outsider, 'n1', nonceOf(100)), cursor);
    bench.peers.onLinkAccepted(5);
    bench.peers.receive(5, new Uint8Array(200_000));
    bench.peers.onLinkAccepted(6);
    bench.receive(6, buildHello(outsider, 'n1', nonceOf(100)));
    expect(bench.messages).toEqual([]);
    expect(bench.closed).toEqual([2, 3, 4, 5]);
    bench.time.run(5_000);
    expect(bench.closed).toEqual([2, 3, 4, 5, 6]);
    bench.receive(1, cursor);
    expect(bench.received).toHaveLength(1);
  });

  test('that dials the wrong node or is not a member is rejected without learning about the cluster', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    bench.receive(1, buildHello(memberSide('n2'), 'n3', nonceOf(100)));
    bench.helloVerdict = { kind: 'refusal', code: 'noMember', message: 'no' };
    bench.peers.onLinkAccepted(2);
    bench.receive(2, buildHello(memberSide('n9'), 'n1', nonceOf(100)));
    expect(bench.sent.map(({ frame }) => frame.kind)).toEqual(['refusal', 'refusal']);
    expect(leakedSecrets([bench.sent, bench.reasons])).toEqual([]);
    expect(bench.closed).toEqual([1, 2]);
  });
});

describe('a member', () => {
  test('that opens a newer link is ignored on the older one', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.accept(2);
    expect(bench.closed).toEqual([1]);
    bench.receive(1, cursor);
    expect(bench.received).toEqual([]);
    bench.receive(2, cursor);
    expect(bench.received).toHaveLength(1);
  });

  test('whose older link authenticates late keeps its newer one', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    bench.accept(2);
    bench.proveOn(1);
    expect(bench.closed).toEqual([1]);
  });

  test('that restarts has all links of its earlier process closed immediately', () => {
    const bench = new Bench();
    bench.dial(1, claims('b'));
    bench.accept(2, claims('b'));
    bench.accept(3, claims('d'));
    expect(bench.closed).toEqual([2, 1]);
    expect(bench.peers.isUp('n2')).toBe(false);
    expect(bench.authentications.every(({ hasLost }) => !hasLost)).toBe(true);
  });

  test('that lost its data has its acknowledgements retracted once, however often it reports that', () => {
    const bench = new Bench();
    bench.accept(1, claims('b'));
    bench.accept(2, claims('d', true));
    bench.dial(3, claims('d', true));
    bench.accept(4, claims('d', true));
    expect(bench.authentications.map(({ hasLost }) => hasLost)).toEqual([false, true, false, false]);
  });

  test('has late messages from its earlier processes ignored', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    bench.accept(2, claims('b'));
    bench.accept(3, claims('d', true));
    bench.proveOn(1, claims('b'));
    expect(bench.closed).toEqual([2, 1]);
    expect(bench.authentications).toHaveLength(2);
  });

  test('that runs twice is notified, and the process at its address is accepted', () => {
    const bench = new Bench();
    bench.accept(1, claims('b'));
    bench.accept(2, claims('d'));
    bench.accept(3, claims('b'));
    expect(bench.events).toContain('peerTwice');
    expect(bench.take(3)).toMatchObject([{ kind: 'refusal', code: 'IDENTITY' }]);
    bench.dial(4, claims('b'));
    expect(bench.closed).toEqual([1, 3, 2]);
    bench.accept(5, claims('d'));
    expect(bench.closed).toEqual([1, 3, 2, 5]);
  });

  test('at an incompatible level is rejected with a claim that shows it why', () => {
    const bench = new Bench();
    bench.verdict = { kind: 'refusal', code: 'FORMAT', message: 'too old' };
    bench.accept(1);
    expect(bench.take(1).map(({ kind }) => kind)).toEqual(['proof', 'refusal']);
    expect(bench.closed).toEqual([1]);
    expect(bench.authentications).toEqual([]);
  });

  test('has a known format level and source host while only one of its processes is connected', () => {
    const bench = new Bench();
    expect(bench.peers.peerFormatLevelMax('n2')).toBeUndefined();
    bench.dial(1, memberSide('n2', { formatLevelMax: 2 }));
    expect([bench.peers.peerFormatLevelMax('n2'), bench.peers.peerRemoteHost('n2')]).toEqual([2, undefined]);
    bench.accept(2, memberSide('n2', { formatLevelMax: 2 }));
    expect([bench.peers.peerFormatLevelMax('n2'), bench.peers.peerRemoteHost('n2')]).toEqual([2, '10.0.0.2']);
    bench.accept(3, claims('d'));
    expect(bench.peers.peerFormatLevelMax('n2')).toBeUndefined();
  });

  test('must repeat the handshake when it is unreachable, since it may have moved', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.time.run(11_000);
    expect(bench.closed).toEqual([1]);
    bench.accept(2);
    bench.dial(3);
    bench.time.run(60_000);
    expect(bench.closed).toEqual([1]);
    bench.peers.onLinkClosed(3);
    bench.time.run(11_000);
    expect(bench.closed).toEqual([1, 2]);
    expect(bench.unreached).toEqual(['n2', 'n2']);
  });

  test('counts as catching up from the handshake that reports data loss until one that does not', () => {
    const bench = new Bench();
    bench.accept(1, memberSide('n2', { catchingUp: true }));
    expect(bench.peers.isCatchingUp('n2')).toBe(true);
    bench.accept(2);
    expect(bench.peers.isCatchingUp('n2')).toBe(false);
  });

  test('may not send under another id, or repeat the handshake on a link', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.receive(1, { kind: 'raft', message: { kind: 'timeoutNow', from: 'n3', to: 'n1', term: 5 } });
    expect(bench.closed).toEqual([1]);
    bench.accept(2);
    bench.receive(2, buildHello(memberSide('n2'), 'n1', nonceOf(1)));
    expect(bench.closed).toEqual([1, 2]);
    expect(bench.messages).toEqual([]);
  });

  test('has no messages sent or accepted on the wrong link', () => {
    const bench = new Bench();
    bench.dial(1);
    bench.receive(1, cursor);
    expect(bench.received).toEqual([]);
    expect(bench.closed).toEqual([1]);
  });
});

describe('a term', () => {
  const beat = (term: number): PeerFrame => {
    return {
      kind: 'raft',
      message: { kind: 'heartbeat', from: 'n2', to: 'n1', term, leaderCommit: 0, round: 1 },
    };
  };

  test('far above all known terms is rejected', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.receive(1, beat(5 + termJumpMax), beat(5 + 2 ** 40));
    expect(bench.messages).toEqual(['heartbeat']);
    expect(bench.closed).toEqual([1]);
    expect(bench.events).toContain('termRefused');
  });

  test('of any size is accepted if the member states it in its handshake', () => {
    const bench = new Bench();
    const term = 2 ** 45;
    bench.accept(1, memberSide('n2', { currentTerm: term }));
    bench.receive(1, beat(term + 1));
    expect(bench.messages).toEqual(['heartbeat']);
    expect(bench.closed).toEqual([]);
  });

  test('is compared with the current term of this node', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.receive(1, beat(6));
    bench.currentTerm = 2 ** 40;
    bench.receive(1, beat(2 ** 40 + 1));
    expect(bench.messages).toHaveLength(2);
  });
});

describe('a node without a cluster', () => {
  const empty = emptySide('n2');

  test('is known through the outbound link to its address, until that closes', () => {
    const bench = new Bench();
    bench.side = emptySide('n1');
    bench.peers.onLinkAccepted(1);
    bench.receive(1, buildHello(empty, 'n1', nonceOf(100)));
    expect(bench.empties).toEqual([]);
    bench.peers.onLinkDialed(2, 'n2');
    bench.receive(2, buildHello(empty, 'n1', nonceOf(101)));
    expect(bench.empties).toEqual(['n2']);
    bench.time.run(60_000);
    expect(bench.closed).toEqual([]);
    // After a certificate change, the network opens a second link before it closes the first.
    bench.peers.onLinkDialed(3, 'n2');
    bench.peers.onLinkClosed(2);
    expect(bench.empties).toEqual([]);
    bench.receive(3, buildHello(empty, 'n1', nonceOf(102)));
    expect(bench.empties).toEqual(['n2']);
    bench.peers.onLinkClosed(3);
    expect(bench.empties).toEqual([]);
  });

  test('gets the bootstrap record only at its address, with its nonces echoed', () => {
    const bench = new Bench();
    bench.peers.onLinkAccepted(1);
    bench.receive(1, buildHello(empty, 'n1', nonceOf(100)));
    expect(leakedSecrets([bench.take(1), bench.reasons])).toEqual([]);
    bench.peers.onLinkDialed(2, 'n2');
    bench.receive(2, buildHello(empty, 'n1', nonceOf(101)));
    const reported = bench.take(2).at(-1);
    expect(reported).toMatchObject({ kind: 'bootstrap' });
    expect(reported?.kind === 'bootstrap' && [...(reported.echoes[0] ?? [])]).toEqual([...nonceOf(100)]);
  });

  test('accepts a bootstrap record only if it echoes its nonce', () => {
    const bench = new Bench();
    bench.side = emptySide('n1');
    const frame = (echoes: Uint8Array[]): PeerBootstrap => {
      const bytes = encodeBootstrap(bootstrap);
      return { kind: 'bootstrap', bootstrap: bytes, secret: secret.toWireBytes(), formatLevel: 1, echoes };
    };
    bench.peers.onLinkDialed(1, 'n2');
    const { nonce } = bench.hello(1);
    bench.peers.onLinkAccepted(2);
    bench.receive(2, buildHello(memberSide('n2'), 'n1', nonceOf(100)));
    bench.receive(2, frame([nonceOf(100), nonceOf(50)]));
    expect(bench.closed).toEqual([2]);
    // The nonce sent to n2 proves nothing about n3.
    bench.peers.onLinkAccepted(3);
    bench.receive(3, buildHello(memberSide('n3'), 'n1', nonceOf(100)));
    bench.receive(3, frame([nonce]));
    expect(bench.reported).toEqual([]);
    bench.peers.onLinkAccepted(4);
    bench.receive(4, buildHello(memberSide('n2'), 'n1', nonceOf(100)));
    bench.receive(4, frame([nonceOf(50), nonce]));
    expect(bench.reported).toHaveLength(1);
  });

  test('is notified when a peer rejects it', () => {
    const bench = new Bench();
    bench.side = emptySide('n1');
    bench.peers.onLinkDialed(1, 'n2');
    bench.receive(1, { kind: 'refusal', code: 'otherData', message: 'other data' });
    expect(bench.rejectedPeers).toEqual(['otherData']);
    expect(bench.closed).toEqual([1]);
  });

  test('can neither receive nor send snapshot frames', () => {
    const bench = new Bench();
    bench.peers.onLinkDialed(1, 'n2');
    bench.receive(1, buildHello(empty, 'n1', nonceOf(100)));
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(false);
    bench.peers.onLinkAccepted(2);
    bench.receive(2, buildHello(empty, 'n1', nonceOf(100)));
    bench.receive(2, cursor);
    expect(bench.received).toEqual([]);
    expect(bench.closed).toEqual([2]);
  });
});

describe('a snapshot frame', () => {
  test('is sent immediately in its own message, if the link is authenticated', () => {
    const bench = new Bench();
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(false);
    bench.dial(1);
    bench.sent.splice(0);
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(true);
    expect(bench.sent).toEqual([{ link: 1, frame: cursor }]);
    expect(bench.peers.sendSnapshot('n3', cursor)).toBe(false);
    bench.takesMore = false;
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(false);
    bench.takesMore = true;
    bench.peers.onLinkClosed(1);
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(false);
  });

  test('leaves space in the buffer of the link for heartbeats', () => {
    const bench = new Bench();
    const hash = '0'.repeat(16);
    const chunk = { kind: 'snapshotChunk', sendingId: 7, sequence: 1, part: 'history', records: [], hash } as const;
    bench.dial(1);
    bench.bufferedBytes = snapshotBacklogBytesMax - 1;
    expect(bench.peers.sendSnapshot('n2', chunk)).toBe(true);
    bench.bufferedBytes++;
    expect(bench.peers.sendSnapshot('n2', chunk)).toBe(false);
    expect(bench.peers.sendSnapshot('n2', cursor)).toBe(true);
  });

  test('closes the link if it violates the protocol', () => {
    const bench = new Bench();
    bench.accept(1);
    bench.onSnapshot = () => {
      throw new KvorumError('PROTOCOL', 'too many chunks');
    };
    bench.receive(1, cursor);
    expect(bench.closed).toEqual([1]);
  });
});
