// Lays out the help: commands in groups with one line each, a command's own options before the shared ones, and examples.

import { Help, type Command, type Option } from 'commander';

export const ownOptionsHeading = 'Options:';
export const sharedOptionsHeading = 'Shared options:';

/** The commands of each group with their summaries, in the order of the help. Other commands follow at the end. */
const summariesByHeading: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Commands:': {
    dev: 'run a local cluster until Ctrl-C',
    import: 'load a file of keys, or copy those of etcd',
    console: 'serve the web console with your credentials',
    completion: 'print the completion script for a shell',
  },
  'Keys:': {
    put: 'write a key',
    get: 'read a key',
    range: 'list keys and values, for example by prefix',
    count: 'count the keys of a range',
    delete: 'delete a key or a range',
    ttl: 'show or change the time left of a key',
    watch: 'print changes as they happen',
    txn: 'run a transaction from a file',
    export: 'write keys to a file as JSON lines',
  },
  'History:': {
    history: 'show the changes of a key',
    diff: 'show what differs between two revisions',
    undo: 'take back one revision, atomically',
    revert: 'take back the changes of a period',
    'revision-at': 'print the revision at a given time',
    compact: 'discard the history before a revision',
  },
  'Coordination:': {
    lease: 'grant, renew and revoke leases',
    lock: 'hold a lock while a command runs',
    elect: 'run a command while elected as leader',
  },
  'Applications (kvorum/kit):': {
    kit: 'show the state of all queues and logs',
    task: 'inspect and repair task queues',
    log: 'inspect event logs',
    service: 'inspect registered services',
    migration: 'inspect migrations',
  },
  'Operations:': {
    start: 'run one node',
    status: 'show the nodes and their health',
    doctor: 'check a cluster for common problems',
    top: 'show who uses the cluster now',
    du: 'show which prefixes use the space',
    member: 'list and change the members',
    backup: 'save, verify and inspect backups',
    mirror: 'replicate keys to another cluster',
    scrub: 'verify the stored data of every node',
    upgrade: "upgrade the cluster's format level",
    'raise-revision': 'move the revision forward',
  },
  'Security:': {
    cert: 'manage the CA and certificates',
    access: 'manage users, roles and tokens',
  },
  'Testing:': {
    chaos: 'inject faults into a real cluster',
    fault: 'inject a fault into kvorum dev',
    bench: 'benchmark a cluster',
    sim: 'run deterministic simulations',
  },
};

/** Command lines without the leading `kvorum`, by top-level command. */
export const examplesByCommand: Readonly<Record<string, readonly string[]>> = {
  dev: ['dev', 'dev --nodes 1 --port 7500'],
  put: ['put app/mode live', 'put --ttl 30s sessions/7 ada', 'put --if-absent app/owner ada'],
  get: ['get app/mode', 'get --json app/mode', 'get --revision 42 app/mode'],
  range: ['range --prefix app/', 'range --prefix app/ --keys-only --limit 20'],
  count: ['count --prefix app/'],
  delete: ['delete app/mode', 'delete --prefix sessions/'],
  ttl: ['ttl sessions/7', 'ttl --set 30m sessions/7', 'ttl --remove sessions/7'],
  watch: ['watch app/mode', 'watch --prefix app/ --json'],
  history: ['history app/mode'],
  revert: ['revert --prefix users/ --from 15m', 'revert --prefix users/ --from 4100 --to 4180 --yes'],
  lock: ['lock jobs/report -- ./report.sh', 'lock --show jobs/report'],
  status: ['status', 'status --endpoints db-1:7401,db-2:7401 --json'],
  top: ['top', 'top --sort watches', 'top --user billing'],
  du: ['du', 'du --prefix orders/ --depth 2'],
  export: ['export --prefix app/ app.ndjson'],
  import: [
    'import --prefix app/ --dry-run config.yaml',
    'import --prefix app/ .env',
    'import --prefix users/ --key-column id users.csv',
    'import --format consul - < consul-export',
    'import --from-etcd etcd-1:2379',
  ],
};

const headings = [...Object.keys(summariesByHeading), ownOptionsHeading, sharedOptionsHeading];
/**
 * These groups continue the section before them, with no blank line. Programs that read the help, such as completion
 * generators, expect all commands under `Commands:` and all options under `Options:`.
 */
const subheadings = [...Object.keys(summariesByHeading).slice(1), 'Other:', sharedOptionsHeading];
const commandOrder = Object.values(summariesByHeading).flatMap((summaries) => Object.keys(summaries));

function commandRank(order: readonly string[], name: string): number {
  return order.includes(name) ? order.indexOf(name) : order.length;
}

/** Call it before adding commands, which inherit the layout. */
export function configureHelpLayout(program: Command): void {
  const standard = new Help();
  const isTopLevel = (command: Command): boolean => command.parent === program || command.helpGroup() === 'Other:';
  program.configureHelp({
    formatHelp: (command, helper) =>
      subheadings.reduce(
        (text, heading) => text.replace(`\n\n${heading}\n`, `\n ${heading}\n`),
        standard.formatHelp.call(helper, command, helper),
      ),
    groupItems<T extends Command | Option>(all: T[], visible: T[], findHeading: (item: T) => string) {
      const groups = [...standard.groupItems(all, visible, findHeading)];
      return new Map(groups.sort(([a], [b]) => commandRank(headings, a) - commandRank(headings, b)));
    },
    visibleCommands(command) {
      const commands = standard.visibleCommands(command);
      if (command !== program) return commands;
      return commands.sort((a, b) => commandRank(commandOrder, a.name()) - commandRank(commandOrder, b.name()));
    },
    // Without their arguments, the commands fit on one line each.
    subcommandTerm: (command) => (isTopLevel(command) ? command.name() : standard.subcommandTerm(command)),
  });
}

const mainHelpText = `
Examples:
  kvorum dev
  kvorum put users/42 Ada
  kvorum range --prefix users/

Commands connect to the nodes of kvorum dev. For another cluster, set
KVORUM_ENDPOINTS to host:port of its nodes, separated by commas.`;

/** Adds the group, summary and examples of each top-level command. */
export function addCommandHelp(program: Command): void {
  program.commandsGroup('Other:').helpCommand('help [command]', 'show the options and examples of a command');
  program.addHelpText('after', mainHelpText);
  for (const command of program.commands) {
    const name = command.name();
    command.helpGroup('Other:');
    for (const [heading, summaries] of Object.entries(summariesByHeading)) {
      const summary = summaries[name];
      if (summary !== undefined) command.helpGroup(heading).summary(summary);
    }
    const examples = examplesByCommand[name]?.map((line) => `\n  kvorum ${line}`);
    if (examples !== undefined) command.addHelpText('after', `\nExamples:${examples.join('')}`);
  }
}
