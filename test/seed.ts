// The seed of the property tests. It is fixed, so that `npm test`, CI and the mutants give the same result every time.

import { randomInt } from 'node:crypto';

const variable = 'KVORUM_TEST_SEED';
const fixedSeed = 1;

/** The seed in `KVORUM_TEST_SEED`, or else the fixed one. */
export function readSeed(): number {
  const text = process.env[variable] || String(fixedSeed);
  if (!/^-?\d+$/.test(text)) throw new Error(`${variable} must be an integer, not "${text}"`);
  return Number(text);
}

/** Draws and prints a seed for the workers that start later, unless the variable already holds one. */
export function drawSeed(): void {
  if (process.env[variable]) return;
  process.env[variable] = String(randomInt(2 ** 31));
  console.error(`The property tests use a new seed. To repeat them, set ${variable}=${process.env[variable]}`);
}
