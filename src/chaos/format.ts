// Formats numbers, times and commands for the report, the CLI summary and the messages of a chaos run. No side
// effects.

import { countOf } from '../base/plural.js';
import { shellCommand } from '../base/printed-command.js';

/** `12,345`. */
export function formatNumber(value: number): string {
  return Math.round(value)
    .toString()
    .replace(/\B(?=(\d{3})+$)/g, ',');
}

/** Formats a time within the run: `0:07`, `12:30`. */
export function formatElapsedTime(milliseconds: number): string {
  const seconds = Math.max(0, Math.floor(milliseconds / 1_000));
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

/** Formats a time within the run to a tenth of a second: `0:07.3`. */
export function formatPreciseTime(milliseconds: number): string {
  return `${formatElapsedTime(milliseconds)}.${Math.floor(Math.max(0, milliseconds) / 100) % 10}`;
}

/** Formats a count with its noun: `1 fault`, `3 faults`. */
export function formatCount(count: number, one: string, many = `${one}s`): string {
  return countOf(count, one, many, formatNumber);
}

/** Formats a fraction from 0 to 1: `42 %`. */
export function formatPercent(share: number): string {
  return `${Math.round(share * 100)} %`;
}

/** Joins words into a command line for a POSIX shell. */
export function formatCommand(words: readonly string[]): string {
  return shellCommand`${words}`;
}
