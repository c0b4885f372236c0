// The TypeScript version of the OpenTelemetry example. Other tests run the JavaScript version.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { compileErrorsOf } from './compile-examples.js';
import { root } from './doc-examples.js';

const read = (name: string): string => readFileSync(join(root, 'examples/opentelemetry', name), 'utf8');

/** Formatting depends on the length of the types, so white space and trailing commas are removed. */
const codeOf = (source: string): string =>
  ts
    .transpile(source, { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 })
    .replace(/\s+/g, '')
    .replace(/,(?=[)}\]])/g, '');

test('the tracing example compiles in strict TypeScript, to the code of its JavaScript version', () => {
  expect(compileErrorsOf([read('instrumentation.ts')])).toEqual([]);
  expect(codeOf(read('instrumentation.ts'))).toBe(codeOf(read('instrumentation.js')));
});
