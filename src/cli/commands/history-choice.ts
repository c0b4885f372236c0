// The options by which a command that takes over from another cluster keeps or compacts the target's history.

import { Option } from 'commander';
import type { HistoryChoice } from '../../mirror/takeover-compaction.js';

export interface HistoryFlags {
  readonly keepHistory?: boolean;
  readonly compact?: boolean;
}

/** `takeoverFlag` is the option that makes the command take over. */
export function keepHistoryOption(takeoverFlag: string): Option {
  return new Option(
    '--keep-history',
    `with ${takeoverFlag}: do not compact the target's history; a watch that resumes at a position of the source can then miss changes`,
  );
}

export function compactOption(takeoverFlag: string): Option {
  return new Option(
    '--compact',
    `with ${takeoverFlag}: compact the target's history even if it holds more than the copy`,
  ).conflicts('keepHistory');
}

export function historyChoiceFromFlags({ keepHistory, compact }: HistoryFlags): HistoryChoice {
  if (keepHistory) return 'keep';
  return compact ? 'compact' : undefined;
}
