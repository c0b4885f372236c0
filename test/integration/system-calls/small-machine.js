// Preloaded into a node, this makes its machine appear to have less memory than any store needs.

import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

os.totalmem = () => 1_048_576;
syncBuiltinESMExports();
