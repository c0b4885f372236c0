// `kvorum task`: lists, retries, cancels and discards the tasks of a queue.

import { Option, type Command } from 'commander';
import { TaskAdmin } from '../../../kit/task/admin.js';
import { taskStates } from '../../../kit/task/layout.js';
import type { TaskState, TaskStatus } from '../../../kit/task/types.js';
import { Finding } from '../../terminal/exit-codes.js';
import { integerParser, parseNonEmpty, withClient, type ClientFlags } from '../../terminal/options.js';
import { formatError, formatTime, kitCommand, writeRow } from './shared.js';

const unfinished: readonly TaskState[] = ['running', 'ready', 'waiting', 'delayed', 'stuck', 'dead'];

const actions = {
  retry: {
    help: 'retry a task that has used all its attempts (a dead letter), or resume a stuck saga immediately',
    rule: 'only a dead or stuck task can be retried',
  },
  cancel: {
    help: 'cancel a task, so that it will not succeed; the steps of a saga are undone',
    rule: 'a task that has ended or is confirming cannot be cancelled',
  },
  discard: {
    help: 'discard a dead letter or a stuck saga, so that later tasks with the same ordering key can run',
    rule: 'only a dead or stuck task can be discarded',
  },
} as const;

export function addTaskCommands(program: Command): void {
  const task = program.command('task').description('inspect and repair the task queues of kvorum/kit');
  const command = (name: string): Command =>
    kitCommand(task, name, 'task', 'emails/, or LOG/c/NAME/ for log.on(NAME)');
  command('list')
    .description(
      'list tasks: ID, state, attempts, ordering key, start time and latest error, separated by tabs',
    )
    .addOption(
      new Option('--state <state>', 'list this state instead of all unfinished tasks').choices(taskStates),
    )
    .option('--limit <n>', 'print at most this many tasks', integerParser(1))
    .action(printTasks);
  for (const name of ['retry', 'cancel', 'discard'] as const) {
    command(name)
      .description(actions[name].help)
      .argument('<id>', 'the ID of the task, as printed by list', parseNonEmpty)
      .action((prefix: string, id: string, flags: ClientFlags) => change(name, prefix, id, flags));
  }
}

function printTask(flags: ClientFlags, status: TaskStatus): Promise<void> {
  const { id, state, attempts, key, createdMs, error } = status;
  return writeRow(flags, status, [id, state, attempts, key, formatTime(createdMs), formatError(error)]);
}

async function printTasks(
  prefix: string,
  flags: ClientFlags & { readonly state?: TaskState; readonly limit?: number },
): Promise<void> {
  await withClient(flags, async (client) => {
    const admin = new TaskAdmin(client, prefix);
    let count = 0;
    for (const state of flags.state === undefined ? unfinished : [flags.state]) {
      for await (const status of admin.list(state)) {
        await printTask(flags, status);
        if (++count === flags.limit) return;
      }
    }
  });
}

/** Prints the task's status after the change. */
async function change(
  action: keyof typeof actions,
  prefix: string,
  id: string,
  flags: ClientFlags,
): Promise<void> {
  await withClient(flags, async (client) => {
    const admin = new TaskAdmin(client, prefix);
    const isChanged = await admin[action](id);
    const status = await admin.status(id);
    if (status === undefined) throw new Finding('keyNotFound', `there is no task ${id} below ${prefix}`);
    if (!isChanged)
      throw new Finding('conflict', `the task ${id} is ${status.state}, but ${actions[action].rule}`);
    await printTask(flags, status);
  });
}
