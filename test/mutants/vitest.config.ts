// `KVORUM_MUTANT=M17 npx vitest run --config test/mutants/vitest.config.ts test/raft` shows which tests detect
// a mutant. Without the variable the sources are unchanged.

import { mutants } from './list.js';
import { applyMutant, readSource } from './mutant.js';
import { createPatchedConfig } from './patched-config.js';

const id = process.env['KVORUM_MUTANT'];
const mutant = mutants.find((candidate) => candidate.id === id);
if (id !== undefined && mutant === undefined) throw new Error(`KVORUM_MUTANT must name a mutant, not ${id}`);

export default createPatchedConfig(mutant === undefined ? [] : applyMutant(mutant, readSource));
