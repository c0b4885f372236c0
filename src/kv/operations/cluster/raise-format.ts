// The command that upgrades the state's format level. A lower level has no effect.

import type { RaiseFormatCommand } from '../../commands.js';
import { checkKnownLevel } from '../../format-level.js';
import type { LeaderCommandRule } from '../rule.js';

export const raiseFormat: LeaderCommandRule<RaiseFormatCommand> = {
  apply({ change, software }, run, { level }) {
    // Entries of an unsupported level are normally rejected before they are appended.
    checkKnownLevel(level, software, 'the log upgrades to');
    run.formatLevel = Math.max(run.formatLevel, level);
    run.effects.number(run.formatLevel);
    return change.result('OK', 0);
  },
};
