// The Vitest configuration of the mutant runner, which passes the patched sources in a JSON file. Bundling the list
// of mutants into the configuration would take longer than most tests do.

import { readFileSync } from 'node:fs';
import { mergeConfig } from 'vitest/config';
import { createPatchedConfig } from './patched-config.js';

const path = process.env['KVORUM_PATCHED_SOURCES'];
const patchedFiles = path === undefined ? [] : (JSON.parse(readFileSync(path, 'utf8')) as [string, string][]);

export default mergeConfig(createPatchedConfig(patchedFiles), { test: { reporters: [['json', { stdout: true }]] } });
