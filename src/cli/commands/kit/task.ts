// `kvorum task`: lists, shows, retries, cancels and discards the tasks of a queue.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { shellCommand } from '../../../base/printed-command.js';
import { parseExactly } from '../../../base/exact-json.js';
import { escapeControls } from '../../../base/escapes.js';
import { KvorumError } from '../../../client/index.js';
import { TaskAdmin } from '../../../kit/task/admin/admin.js';
import { createFailurePredicate, type FailureFilter } from '../../../kit/task/admin/failure-filter.js';
import { taskStates } from '../../../kit/task/stored/layout.js';
import type { DiscardOptions, RetryTaskOptions, TaskState, TaskStatus } from '../../../kit/task/types.js';
import { NonZeroResultError, UsageError } from '../../terminal/exit-codes.js';
import { integerParser, parseNonEmpty, withClient, type ClientFlags } from '../../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../../terminal/output.js';
import { addScheduleCommands } from './schedules.js';
import { formatError, formatTime, addKitCommand, writeRow } from './shared.js';
import { describeLeftovers, formatTaskDetails } from './task-details.js';
import { addPurgeCommand, cancelGroup, groupOption, type GroupFlags } from './task-groups.js';
import { addWorkersCommand, findWorkerOwner } from './task-workers.js';
import { addLimitCommands } from './task-limits.js';

interface PageFlags extends GroupFlags {
  readonly after?: string;
  readonly limit?: number;
}

interface BulkFlags extends PageFlags, RetryTaskOptions, FailureFilter {
  readonly dryRun?: boolean;
}

const unfinishedStates: readonly TaskState[] = ['running', 'ready', 'waiting', 'delayed', 'stuck', 'dead'];

const taskActions = {
  retry: {
    help: 'retry a task that has used all its attempts (a dead letter), or resume a stuck saga immediately',
    rule: 'only a dead or stuck task can be retried',
  },
  cancel: {
    help: 'cancel a task, so that it will not succeed; the steps of a saga are undone',
    rule: 'a task that is dead, has ended or is confirming cannot be cancelled; a dead one can be discarded',
  },
  discard: {
    help: 'discard a dead letter or a stuck saga, so that later tasks with the same ordering key can run',
    rule: 'only a dead or stuck task can be discarded without --force',
  },
} as const;

export function addTaskCommands(program: Command): void {
  const task = program.command('task').description('inspect and repair the task queues of kvorum/kit');
  const command = (name: string): Command =>
    addKitCommand(task, name, 'task', 'emails/, or LOG/c/NAME/ for log.on(NAME)');
  command('list')
    .description(
      'list tasks: ID, state, attempts, ordering key, creation time, blocker or latest error, and any group and priority, separated by tabs',
    )
    .addOption(new Option('--state <state>', 'list this state instead of all unfinished tasks').choices(taskStates))
    .addOption(groupOption('list only this group, ordered by ID').conflicts('after'))
    .option('--limit <n>', 'print at most this many tasks', integerParser(1))
    .option('--after <id>', 'with --state dead: start after this ID, the last of the previous page', parseNonEmpty)
    .action(printTasks);
  addWorkersCommand(command('workers'));
  const idHelp = 'the ID of the task, as printed by list';
  command('show')
    .description("show a task's input, result and steps, and its error with the stack and causes")
    .argument('<id>', idHelp, parseNonEmpty)
    .option(
      '--max-length <n>',
      'cut the input and the result at this many characters (default: 16384)',
      integerParser(0, 4_194_304),
    )
    .action(showTask);
  command('cancel')
    .description(taskActions.cancel.help)
    .argument('[id]', idHelp, parseNonEmpty)
    .addOption(groupOption('cancel every unfinished task of this group instead'))
    .action(cancel);
  addPurgeCommand(command('purge'));
  for (const name of ['retry', 'discard'] as const) {
    const single = command(name)
      .description(taskActions[name].help)
      .argument('<id>', idHelp, parseNonEmpty)
      .action((prefix: string, id: string, flags: ClientFlags) => runTaskAction(name, prefix, id, flags));
    if (name === 'retry') single.addOption(finishedSagaStepsOption());
    if (name === 'discard')
      single.option('--force', 'end the task in any state, without its undos or confirms, and cancel its descendants');
  }
  for (const name of ['retry', 'discard'] as const) {
    const bulk = command(`${name}-dead`)
      .description(`${name} all dead letters, or those that the options select`)
      .option('--failed-step <name>', 'only those that failed in this step', parseNonEmpty)
      .option('--error-contains <text>', 'only those whose error message contains this text', parseNonEmpty)
      .option('--after <id>', 'start after this ID', parseNonEmpty)
      .option('--limit <n>', 'examine at most this many dead letters', integerParser(1))
      .option('--dry-run', 'list the selected dead letters, and change nothing')
      .action((prefix: string, flags: BulkFlags) => runDeadLetterAction(name, prefix, flags));
    if (name === 'retry') bulk.addOption(finishedSagaStepsOption());
  }
  command('send')
    .description("send a message to a task's ctx.receive")
    .argument('<id>', idHelp, parseNonEmpty)
    .argument('<name>', 'the name that the task gives to ctx.receive', parseNonEmpty)
    .argument('[json]', 'the data, as JSON (default: null)', parseJson)
    .option('--message-id <id>', 'ignore the message if the task was already sent one with this ID', parseNonEmpty)
    .action(sendMessage);
  addLimitCommands(command);
  addScheduleCommands(command);
}

function finishedSagaStepsOption(): Option {
  const help = 'what to do with a finished step that follows an undone one; required only if a saga has such a step';
  return new Option('--steps <choice>', help).choices(['keep', 'repeat']);
}

function printTask(flags: ClientFlags, status: TaskStatus): Promise<void> {
  const { id, state, attempts, key, createdMs, error, blockedBy, group, priority } = status;
  const placement = (group ?? priority) === undefined ? [] : [group, priority ?? 0];
  const problem = blockedBy === undefined ? formatError(error) : `Blocked: ${blockedBy.message}`;
  const remarks = [status.isCancelling === true ? 'Cancelling' : undefined, problem].filter(Boolean).join('; ');
  return writeRow(flags, status, [id, state, attempts, key, formatTime(createdMs), remarks || undefined, ...placement]);
}

async function printTasks(prefix: string, flags: PageFlags & { readonly state?: TaskState }): Promise<void> {
  if (flags.after !== undefined && flags.state !== 'dead') {
    throw new UsageError('--after needs --state dead, because only dead letters are ordered by ID');
  }
  await withClient(flags, async (client) => {
    const admin = new TaskAdmin(client, prefix);
    let count = 0;
    const states = flags.state === undefined ? unfinishedStates : [flags.state];
    const lists =
      flags.group === undefined
        ? states.map((state) => (state === 'dead' ? iterateDeadLetters(admin, flags.after) : admin.list(state)))
        : [admin.listGroup(flags.group, states)];
    for (const list of lists) {
      for await (const status of list) {
        await printTask(flags, status);
        if (++count === flags.limit) return;
      }
    }
  });
}

async function* iterateDeadLetters(admin: TaskAdmin, first: string | undefined): AsyncGenerator<TaskStatus, void> {
  let after = first;
  do {
    const page = await admin.deadLetters({ after });
    yield* page.tasks;
    after = page.next;
  } while (after !== undefined);
}

function taskNotFoundError(prefix: string, id: string): NonZeroResultError {
  return new NonZeroResultError('keyNotFound', `there is no task ${id} below ${prefix}`);
}

async function showTask(
  prefix: string,
  id: string,
  flags: ClientFlags & { readonly maxLength?: number },
): Promise<void> {
  await withClient(flags, async (client) => {
    const details = await new TaskAdmin(client, prefix).inspect(id, { charactersMax: flags.maxLength });
    if (details === undefined) throw taskNotFoundError(prefix, id);
    const { worker } = details;
    const workerOwner = worker === undefined ? undefined : await findWorkerOwner(client, prefix, worker);
    if (flags.json) await writeJson({ ...details, workerOwner });
    else await writeLine(formatTaskDetails(details, workerOwner).join('\n'));
  });
}

function parseJson(text: string): unknown {
  const largeIntegers: bigint[] = [];
  let value: unknown;
  try {
    value = parseExactly(text, largeIntegers);
  } catch {
    throw new InvalidArgumentError('It must be JSON, such as true, "yes" with the quotes, or {"by":"ada"}.');
  }
  if (largeIntegers.length === 0) return value;
  throw new InvalidArgumentError(`A number would round the integer ${largeIntegers[0]}; write it as a string.`);
}

async function sendMessage(
  prefix: string,
  id: string,
  name: string,
  data: unknown,
  flags: ClientFlags & { readonly messageId?: string },
): Promise<void> {
  const isNew = await withClient(flags, (client) =>
    new TaskAdmin(client, prefix).send(id, name, data, { id: flags.messageId }).catch((error: unknown) => {
      throw KvorumError.is(error, 'CONFLICT') && error.details?.['state'] === 'unknown'
        ? taskNotFoundError(prefix, id)
        : error;
    }),
  );
  await writeRow(flags, { isNew }, [isNew ? 'sent' : 'already sent']);
}

function cancel(prefix: string, id: string | undefined, flags: GroupFlags): Promise<void> {
  if (id !== undefined && flags.group === undefined) return runTaskAction('cancel', prefix, id, flags);
  if (id === undefined && flags.group !== undefined) return cancelGroup(prefix, flags.group, flags);
  throw new UsageError('give either the ID of a task or --group');
}

/** Prints the task's status after the change. */
async function runTaskAction(
  action: keyof typeof taskActions,
  prefix: string,
  id: string,
  flags: ClientFlags & RetryTaskOptions & DiscardOptions,
): Promise<void> {
  await withClient(flags, async (client) => {
    const admin = new TaskAdmin(client, prefix);
    const actions = {
      retry: () => admin.retry(id, { steps: flags.steps }),
      cancel: () => admin.cancel(id),
      discard: () => admin.discard(id, { force: flags.force }),
    };
    const isChanged = await actions[action]();
    const status = await admin.status(id);
    if (status === undefined) throw taskNotFoundError(prefix, id);
    if (!isChanged) {
      const message =
        flags.force === true
          ? `the task ${id} had already ended as ${status.state}, and has no overdue handler`
          : `the task ${id} is ${status.state}, but ${taskActions[action].rule}`;
      throw new NonZeroResultError('conflict', message);
    }
    await printTask(flags, status);
    if (!flags.json)
      for (const warning of describeLeftovers(status)) printMessage(escapeControls(`warning: ${warning}`));
  });
}

async function runDeadLetterAction(action: 'retry' | 'discard', prefix: string, flags: BulkFlags): Promise<void> {
  const { after, limit, steps } = flags;
  const where = createFailurePredicate(flags);
  await withClient(flags, async (client) => {
    const admin = new TaskAdmin(client, prefix);
    if (flags.dryRun === true) {
      let examined = 0;
      for await (const status of iterateDeadLetters(admin, after)) {
        if (where(status)) await printTask(flags, status);
        if (++examined === limit) break;
      }
      return;
    }
    const selection = { after, where, ...(limit !== undefined && { limit }) };
    const result = await (action === 'retry' ? admin.retryDead({ ...selection, steps }) : admin.discardDead(selection));
    const { changed, refused, refusals, next } = result;
    const rest = next === undefined ? '' : `; continue with ${shellCommand`--after ${next}`}`;
    await writeRow(flags, result, [`${action === 'retry' ? 'retried' : 'discarded'} ${changed}${rest}`]);
    if (!flags.json) for (const { message } of refusals) printMessage(escapeControls(message));
    if (refused > 0)
      throw new NonZeroResultError('conflict', `${refused} of the selected tasks are still dead letters`);
  });
}
