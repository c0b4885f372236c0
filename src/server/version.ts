// The package version, read from package.json so that it is defined only once.

import { createRequire } from 'node:module';

const packageJson = createRequire(import.meta.url)('../../package.json') as { readonly version: string };

export const packageVersion = packageJson.version;
