// The option with which `import`, `undo` and `revert` may write the records of an indexed collection.

import { Option } from 'commander';

export function invalidateIndexesOption(): Option {
  return new Option(
    '--invalidate-indexes',
    'write records of indexed collections, and mark their indexes as not built; their queries fail until reindex()',
  );
}
