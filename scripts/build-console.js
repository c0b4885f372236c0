// Bundles the web console from src/console into dist/console. The file names are fixed, because
// src/gateway/console/pages.ts serves only the files that it knows.

import { join } from 'node:path';
import { build } from 'vite';

const root = join(import.meta.dirname, '..');

await build({
  configFile: false,
  root: join(root, 'src/console'),
  base: './',
  logLevel: 'warn',
  build: {
    outDir: join(root, 'dist/console'),
    emptyOutDir: true,
    modulePreload: false,
    reportCompressedSize: false,
    license: { fileName: 'licenses.txt' },
    rolldownOptions: { output: { entryFileNames: 'console.js', assetFileNames: 'console[extname]' } },
  },
});
