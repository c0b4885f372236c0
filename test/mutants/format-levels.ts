// Mutants of format levels: what old software accepts, and when a cluster is upgraded.

import type { Mutant } from './mutant.js';

const raise = 'server/api/format-upgrade.ts';

export const formatLevelMutants: readonly Mutant[] = [
  {
    id: 'F1',
    name: 'a member appends entries that its software cannot read',
    edits: [
      {
        file: 'server/replica/replica.ts',
        find: '    if (mayAppend) checkPayloads(message, this.context.formatSupport);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'F2',
    name: 'a cluster bootstraps at the level of the node that bootstraps it',
    edits: [
      {
        file: 'server/lifecycle/bootstrap.ts',
        find: '    const formatLevel = Math.min(localIdentity.formatLevelMax, ...onEmptyPeer);\n',
        replace: '    const formatLevel = localIdentity.formatLevelMax;\n',
      },
    ],
  },
  {
    id: 'F3',
    name: 'a cluster is upgraded although a connected member does not support the level',
    edits: [
      {
        file: raise,
        find: '      else if (known < level) tooOld.push(`${peer} (up to ${known})`);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'F4',
    name: 'a cluster is upgraded although a member is not connected',
    edits: [
      {
        file: raise,
        find: '      if (known === undefined) missing.push(peer);\n      else if',
        replace: '      if (known === undefined) continue;\n      if',
      },
    ],
  },
  {
    id: 'F5',
    name: 'a request is accepted although the current format level does not support it',
    edits: [
      {
        file: 'server/api/level-check.ts',
        find: '  if (needed <= formatLevel) return undefined;\n',
        replace: '  if (needed >= 0) return undefined;\n',
      },
    ],
  },
];
