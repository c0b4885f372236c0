// Mutants of how members know each other: what somebody achieves who reaches a node and knows no secret, and
// what a wrong bit does.

import type { Mutant } from './mutant.js';

const peers = 'server/peers/peers.ts';

export const strangerMutants: readonly Mutant[] = [
  {
    id: 'P1',
    name: 'a proof is not compared',
    edits: [
      {
        file: 'server/peers/secret.ts',
        find: 'return proof.length === proofBytes && timingSafeEqual(proof, this.prove(input));',
        replace: 'return proof.length === proofBytes && input.length > 0;',
      },
    ],
  },
  {
    id: 'P2',
    name: 'both sides of a link prove the same, so that a proof can be given back',
    edits: [
      {
        file: 'wire/peers/proof-input.ts',
        find: "    'kvorum member',\n    side,\n    clusterId,\n",
        replace: "    'kvorum member',\n    clusterId,\n",
      },
      {
        file: 'wire/peers/proof-input.ts',
        find: '    claim && claimed(claim),\n',
        replace: '',
      },
    ],
  },
  {
    id: 'P3',
    name: 'a refusal tells the id of the cluster',
    test: { file: 'test/server/forming.test.ts', name: 'identity refuses a stranger' },
    edits: [
      {
        file: 'server/cluster/identity.ts',
        find: 'is not a member of the cluster of node ${own.nodeId}: stop it',
        replace: 'is not a member of cluster ${formed.clusterId} of node ${own.nodeId}: stop it',
      },
    ],
  },
  {
    id: 'P4',
    name: 'a greeting that proves nothing replaces the link of a member',
    edits: [
      {
        file: peers,
        find: '    inbound.peer = hello.nodeId;\n',
        replace:
          '    inbound.peer = hello.nodeId;\n' +
          '    const older = this.inboundByPeer.get(hello.nodeId);\n' +
          "    if (older !== undefined) this.close(older.link, 'replaced');\n",
      },
    ],
  },
  {
    id: 'P5',
    name: 'messages are heard before their sender has proved himself',
    edits: [
      {
        file: peers,
        find: 'for (const frame of decodeGreeting(message)) this.receiveGreeting(link, frame);',
        replace:
          'for (const frame of decodePeerFrames(message)) {\n' +
          "        if (frame.kind === 'raft') this.options.message(frame.message);\n" +
          '        else this.receiveGreeting(link, frame as GreetingFrame);\n' +
          '      }',
      },
    ],
  },
  {
    id: 'P6',
    name: 'a member says who it is before the other side has proved itself',
    edits: [
      {
        file: peers,
        find: 'const frames = [proof instanceof Uint8Array ? { ...answer, proof } : answer];',
        replace:
          'const frames: GreetingFrame[] = [proof instanceof Uint8Array ? { ...answer, proof } : answer];\n' +
          '    const { greeting } = inbound;\n' +
          "    if (greeting && own.kind === 'member') frames.push(proofOf(own, 'acceptor', greeting));",
      },
    ],
  },
  {
    id: 'P7',
    name: 'a term is followed however far it is above all that is known',
    edits: [
      {
        file: peers,
        find: '    if (term <= inbound.termMax) return;\n',
        replace: '    if (term > 0) return;\n',
      },
    ],
  },
  {
    id: 'P8',
    name: 'the certificate of whoever comes is not compared with the name that he says',
    edits: [{ file: peers, find: '    if (strange !== undefined) throw strange;\n', replace: '' }],
  },
  {
    id: 'P9',
    name: 'whoever answers at the address of a member is greeted, whatever certificate he shows',
    edits: [
      {
        file: peers,
        find: 'const refusal = this.refuseCertificate(link, peer);',
        replace: 'const refusal: KvorumError | undefined = undefined as KvorumError | undefined;',
      },
    ],
  },
];
