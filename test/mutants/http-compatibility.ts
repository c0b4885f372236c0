// Mutants of what programs of earlier releases rely on in the HTTP API.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

export const httpCompatibilityMutants: readonly Mutant[] = [
  {
    id: 'RH1',
    name: 'the proxy of the 0.2.0 console gets an event stream with a charset',
    edits: [{ file: 'gateway/http/event-stream.ts', find: "=== '*/*'", replace: "=== 'none'" }],
    test: {
      file: findTestFile('test/gateway/http/watch'),
      name: 'omit the charset only for the proxy of the 0.2.0 console, which compares the type exactly',
    },
  },
];
