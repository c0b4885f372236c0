// Lets Node run TypeScript files directly, for scripts under test/: `node --import ./test/loader.js x.ts`.

import module from 'node:module';

// Node 26 deprecates `register`, and Node 20 lacks its successor.
if (parseInt(process.versions.node) >= 26) module.registerHooks(await import('./loader-hooks.js'));
else module.register('./loader-hooks.js', import.meta.url);
