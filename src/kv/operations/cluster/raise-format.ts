// The command that upgrades the state's format level. A lower level has no effect.

import type { UpgradeFormatCommand } from '../../commands.js';
import { checkSupportedLevel } from '../../format-level.js';
import type { LeaderCommandRule } from '../rule.js';

export const upgradeFormat: LeaderCommandRule<UpgradeFormatCommand> = {
  apply({ txn, formatSupport }, context, { level }) {
    // Entries of an unsupported level are normally rejected before they are appended.
    checkSupportedLevel(level, formatSupport, 'the log upgrades to');
    context.formatLevel = Math.max(context.formatLevel, level);
    context.effectsHash.addNumber(context.formatLevel);
    return txn.buildResult('OK', 0);
  },
};
