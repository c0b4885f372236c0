// A Vite plugin that speeds up calls between source modules under Vitest.
//
// Vitest turns each use of an import into a property read on an object that has a getter per export. That object
// has no prototype, so V8 stores it as a dictionary and inlines neither the getter nor the imported function. V8
// gives an object a fixed layout once it serves as a prototype. The object's properties do not change.

import { fileURLToPath } from 'node:url';
import type { Plugin } from 'vitest/config';

const sourceDirectory = fileURLToPath(new URL('../src/', import.meta.url));

// Enumerating an object makes V8 optimize its prototypes.
const epilogue = `
if (typeof __vite_ssr_exports__ === 'object') for (const _ in Object.create(__vite_ssr_exports__)) break;
`;

export const fastExports: Plugin = {
  name: 'fast-exports',
  enforce: 'post',
  // Appending moves no code, so the source map stays valid.
  transform: (code, id) => (id.startsWith(sourceDirectory) ? { code: code + epilogue, map: null } : null),
};
