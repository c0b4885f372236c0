// Lets Node run TypeScript files directly, for scripts under test/: `node --import ./test/loader.js x.ts`.

import { register } from 'node:module';

register('./loader-hooks.js', import.meta.url);
