// Lets Node run TypeScript files directly, for scripts under test/: `node --import ./test/loader.js x.ts`. Node strips
// the types itself, but the sources import `./a.js` where the file is `a.ts`.

import { existsSync } from 'node:fs';
import { registerHooks } from 'node:module';

registerHooks({
  resolve(specifier, context, next) {
    if (/^\.{1,2}\/.*\.js$/.test(specifier) && context.parentURL?.endsWith('.ts')) {
      const url = new URL(specifier.replace(/\.js$/, '.ts'), context.parentURL);
      if (existsSync(url)) return next(url.href, context);
    }
    return next(specifier, context);
  },
});
