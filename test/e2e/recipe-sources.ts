// The source code of the programs on the recipes page.

import { blocksOf, readPage } from './doc-examples.js';

export const [keysAndLocks = '', fastify = '', express = '', nest = '', nextRoute = '', serverless = ''] = readPage(
  'guides/recipes.md',
)
  .split(/^## (?:Fastify|Express|NestJS|Next\.js|A serverless function)$/m)
  .map((part) => blocksOf(part, 'ts').join('\n'));
export const decorators = { experimentalDecorators: true };
