// Warns of options that were typed but have no effect, before the command runs. Released scripts may contain them,
// so they are no errors.

import type { Command, Option } from 'commander';
import { UsageError } from './exit-codes.js';
import { printMessage } from './output.js';

type Flags = Readonly<Record<string, unknown>>;

interface IgnoreRule {
  /** The options, by their names in the parsed flags. */
  readonly names: readonly string[];
  readonly isIgnored: (flags: Flags) => boolean;
  /** Completes "--option is ignored". */
  readonly reason: string;
}

const connectionNames = ['endpoints', 'clusterName', 'ca', 'cert', 'key', 'servername'];

function ignoredWith(flag: string, names: readonly string[], reason: string): IgnoreRule {
  return { names, isIgnored: (flags) => flags[flag] !== undefined, reason };
}

function ignoredWithout(flag: string, names: readonly string[], reason: string): IgnoreRule {
  return { names, isIgnored: (flags) => flags[flag] === undefined, reason };
}

/** By the command's full name. A combination that is an error needs no rule. */
const rulesByCommand: Readonly<Record<string, readonly IgnoreRule[]>> = {
  mirror: [
    ignoredWith('sourceLost', ['prefix', 'start', 'end'], 'with --source-lost, which switches over all mirrored keys'),
  ],
  import: [
    ignoredWithout('etcdUser', ['etcdPassword'], 'without --etcd-user'),
    {
      names: ['etcdPassword'],
      isIgnored: ({ etcdUser }) => typeof etcdUser === 'string' && etcdUser.includes(':'),
      reason: 'because --etcd-user contains a password',
    },
  ],
  export: [
    ignoredWithout('fromBackup', ['identity'], 'without --from-backup'),
    ignoredWith('fromBackup', connectionNames, 'with --from-backup, which reads no cluster'),
  ],
  'backup save': [ignoredWith('dataDir', connectionNames, 'with --data-dir, which reads no running cluster')],
  'backup restore': [ignoredWithout('once', ['ca', 'cert', 'key'], 'without --once')],
};

/** What an empty `--prefix`, which is usually an unset shell variable, makes a writing command do. */
const emptyPrefixEffects: Readonly<Record<string, string>> = {
  undo: 'all keys of the revision are restored',
  mirror: 'all keys are mirrored',
  import: 'it neither selects nor changes any key',
};

/** The commands that write ordinary keys, but have no `--guard`. */
const unguardedCommands = ['undo', 'revert', 'import'];

/** `name` is the command's full name, such as `backup save`. */
export function warnOfIgnoredOptions(command: Command, name: string): void {
  const textsByOption = new Map<Option, string[]>();
  for (const option of command.options.filter(({ required, variadic }) => required && !variadic)) {
    command.on(`option:${option.name()}`, (text: string) => {
      textsByOption.set(option, [...(textsByOption.get(option) ?? []), text]);
    });
  }
  command.hook('preAction', () => {
    const flags = command.opts();
    for (const [option, texts] of textsByOption) {
      const flag = `--${option.name()}`;
      if (new Set(texts).size > 1 && !isRepeatable(option, texts)) reportRepetition(name, flag);
      const rule = rulesByCommand[name]?.find(
        ({ names, isIgnored }) => names.includes(option.attributeName()) && isIgnored(flags),
      );
      const emptyEffect = flag === '--prefix' && texts.at(-1) === '' ? emptyPrefixEffects[name] : undefined;
      if (rule !== undefined) printMessage(`warning: ${flag} is ignored ${rule.reason}`);
      else if (emptyEffect !== undefined) printMessage(`warning: --prefix is empty, so ${emptyEffect}`);
    }
    textsByOption.clear();
    if (unguardedCommands.includes(name) && process.env['KVORUM_GUARD'] !== undefined)
      printMessage(`warning: KVORUM_GUARD is ignored: ${name} also writes after the lock is lost`);
  });
}

/** The parser of a repeatable option adds to the earlier values, which it gets as its second argument. */
function isRepeatable(option: Option, texts: readonly string[]): boolean {
  const earlier = Symbol('earlier');
  const parsed = option.parseArg?.<unknown>(texts.at(-1) ?? '', [earlier]);
  return Array.isArray(parsed) && parsed.includes(earlier);
}

/** The values are not printed, because they may be secrets. */
function reportRepetition(name: string, flag: string): void {
  // The usual next step deletes both prefixes from the source, so this success would lose data.
  if (name === 'mirror' && flag === '--prefix') {
    throw new UsageError(
      'mirror copies one range, but --prefix was given with different values; give a prefix that they have in common, or --start and --end',
    );
  }
  printMessage(`warning: ${flag} was given more than once; only its last value is used`);
}
