// Mutants of the reader of access files.

import type { Mutant } from './mutant.js';

export const accessFileMutants: readonly Mutant[] = [
  {
    id: 'ACF1',
    name: 'a prefix that YAML cuts off at a # is granted',
    test: { file: 'test/cli/access-file.test.ts', name: 'a bound that YAML would cut off is rejected' },
    edits: [
      {
        file: 'cli/commands/access/file.ts',
        find: "node.type === 'PLAIN' && valueLikeCommentPattern.test(node.comment ?? '')",
        replace: "valueLikeCommentPattern.test('')",
      },
    ],
  },
];
