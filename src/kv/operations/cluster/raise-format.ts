// The command that upgrades the state's format level. A lower level has no effect.

import type { RaiseFormatCommand } from '../../commands.js';
import { checkKnownLevel } from '../../format-level.js';
import type { LeaderCommandRule } from '../rule.js';

export const raiseFormat: LeaderCommandRule<RaiseFormatCommand> = {
  apply({ txn, software }, context, { level }) {
    // Entries of an unsupported level are normally rejected before they are appended.
    checkKnownLevel(level, software, 'the log upgrades to');
    context.formatLevel = Math.max(context.formatLevel, level);
    context.effectsHash.number(context.formatLevel);
    return txn.result('OK', 0);
  },
};
