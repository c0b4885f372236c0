// Lists, for each command, the combinations in which an option would have no effect. `command-checks.ts` refuses them.

import type { Command } from 'commander';

type Flags = Readonly<Record<string, unknown>>;

export interface IgnoreRule {
  /** The options, by their names in the parsed flags. */
  readonly names: readonly string[];
  readonly isIgnored: (flags: Flags, command: Command) => boolean;
  /** Completes "--option has no effect". */
  readonly reason: string;
}

const connectionNames = ['endpoints', 'clusterName', 'ca', 'cert', 'key', 'servername', 'timeout'];

function ignoredIf(isIgnored: IgnoreRule['isIgnored'], names: readonly string[], reason: string): IgnoreRule {
  return { names, isIgnored, reason };
}

function ignoredWith(flag: string, names: readonly string[], reason: string): IgnoreRule {
  return ignoredIf((flags) => flags[flag] !== undefined, names, reason);
}

function ignoredWithout(flag: string, names: readonly string[], reason: string): IgnoreRule {
  return ignoredIf((flags) => flags[flag] === undefined, names, reason);
}

function listOf(flags: Flags, name: string): readonly unknown[] {
  return flags[name] as readonly unknown[];
}

const benchRules = [
  ignoredWith(
    'failover',
    ['distribution', 'reads', 'rate', 'seconds', 'total', 'warmUp', 'clients'],
    'with --failover, which has a fixed workload',
  ),
  // `lease` turns leader leases on, which lengthens a failover.
  ignoredIf(
    (flags) => flags['failover'] === true && !listOf(flags, 'ops').includes('lease'),
    ['ops'],
    'with --failover, unless it includes lease',
  ),
  ignoredIf(
    (flags) => flags['failover'] === true && listOf(flags, 'valueBytes').length > 1,
    ['valueBytes'],
    'after its first size with --failover',
  ),
  ignoredWithout('failover', ['rounds'], 'without --failover'),
  ignoredWith('endpoints', ['nodes', 'dataDir'], 'on a running cluster'),
  ignoredIf((flags) => !listOf(flags, 'ops').includes('mixed'), ['reads'], 'unless --ops includes mixed'),
  ignoredWith('total', ['seconds'], 'with --total'),
];

const faultRules = [
  ignoredIf(
    (_flags, command) => command.getOptionValueSource('dataDir') === 'cli',
    ['endpoints'],
    'with --data-dir, which already names the cluster',
  ),
];

/**
 * By the command's full name. `start` has no rules, because its flags for the first start stay in units and charts. An
 * option that a dry run or a plan does not use has none either, because the same command is then run for real.
 */
export const ignoreRulesByCommand: Readonly<Record<string, readonly IgnoreRule[]>> = {
  delete: [ignoredWithout('prefix', ['literalPrefix'], 'without --prefix')],
  ttl: [ignoredIf(({ set, remove }) => (set ?? remove) === undefined, ['guard'], 'without --set or --remove')],
  lock: [ignoredWith('show', ['ttl'], 'with --show')],
  elect: [ignoredWith('observe', ['ttl'], 'with --observe')],
  'task limit': [
    ignoredIf(({ running, starts, clear }) => (running ?? starts ?? clear) === undefined, ['guard'], 'without a limit'),
  ],
  'log retention': [ignoredIf((_flags, { args }) => args.length < 2, ['guard'], 'without a time')],
  mirror: [
    ignoredWith('sourceLost', ['prefix', 'start', 'end'], 'with --source-lost, which switches over all mirrored keys'),
  ],
  import: [
    ignoredWithout('etcdUser', ['etcdPassword'], 'without --etcd-user'),
    ignoredIf(
      ({ etcdUser }) => typeof etcdUser === 'string' && etcdUser.includes(':'),
      ['etcdPassword'],
      'because --etcd-user contains a password',
    ),
  ],
  export: [
    ignoredWithout('fromBackup', ['identity'], 'without --from-backup'),
    ignoredWith('fromBackup', connectionNames, 'with --from-backup, which reads no cluster'),
  ],
  'backup save': [ignoredWith('dataDir', connectionNames, 'with --data-dir, which reads no running cluster')],
  'backup restore': [ignoredWithout('once', ['ca', 'cert', 'key'], 'without --once')],
  bench: benchRules,
  ...Object.fromEntries(['kill', 'restart', 'partition', 'heal'].map((name) => [`fault ${name}`, faultRules])),
  chaos: [
    ignoredIf(
      ({ check }, { args }) => check === undefined && args.length === 0,
      ['commandTimeout'],
      'without --check or a command',
    ),
  ],
  sim: [
    ignoredWith('replay', ['workers'], 'with --replay, which runs one plan'),
    ignoredIf(
      ({ replay, shrink }) => replay !== undefined && shrink !== true,
      ['out'],
      'with --replay, unless --shrink is given',
    ),
  ],
};
