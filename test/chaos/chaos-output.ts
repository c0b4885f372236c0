// Reads and checks the files that a run of `kvorum chaos` writes.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parseHistory } from '../../src/sim/history/file.js';
import type { CommandResult } from '../e2e/processes.js';

/** The duration in seconds of a run that the test interrupts. */
export const endless = '600';

export interface FaultLine {
  readonly id: number;
  readonly kind: string;
  readonly done: string;
  readonly words: string;
  readonly toNs: number;
  readonly pairs: readonly (readonly string[])[];
}

export function linesOf(path: string): unknown[] {
  const text = readFileSync(path, 'utf8');
  return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as unknown]));
}

/** Checks that the report of an interrupted run matches its partial history. */
export function expectInterrupted({ stdout }: CommandResult, out: string): void {
  const operations = parseHistory(readFileSync(join(out, 'history.jsonl'), 'utf8'));
  const hasResponses = operations.some(({ out: { st } }) => st === 'ok');
  expect(stdout).toContain(hasResponses ? 'Cut short: no violation was found' : 'Cut short: no operation succeeded');
}
