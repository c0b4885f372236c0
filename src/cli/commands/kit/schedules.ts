// `kvorum task schedules` and `kvorum task unschedule`.

import type { Command } from 'commander';
import { TaskKeys } from '../../../kit/task/stored/layout.js';
import { readSchedules, removeSchedule } from '../../../kit/task/schedules/schedule-records.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { parseNonEmpty, withClient, type ClientFlags } from '../../terminal/options.js';
import { formatTime, writeRow } from './shared.js';

/** `command` adds a subcommand whose first argument is the queue's prefix. */
export function addScheduleCommands(command: (name: string) => Command): void {
  command('schedules')
    .description('list schedules: name, timing, time zone, next time, latest task and skipped times, separated by tabs')
    .action(printSchedules);
  command('unschedule')
    .description('remove a schedule; a process that defines it at start-up creates it again')
    .argument('<name>', 'the name of the schedule', parseNonEmpty)
    .action(unschedule);
}

async function printSchedules(prefix: string, flags: ClientFlags): Promise<void> {
  await withClient(flags, async (client) => {
    let after: string | undefined;
    do {
      const page = await readSchedules(client, new TaskKeys(prefix), { after });
      for (const status of page.schedules) {
        const { name, cron, everyMs, timeZone, nextMs, lastTaskId, skipped } = status;
        const timing = cron ?? `every ${everyMs} ms`;
        await writeRow(flags, status, [name, timing, timeZone, formatTime(nextMs), lastTaskId, skipped]);
      }
      after = page.next;
    } while (after !== undefined);
  });
}

async function unschedule(prefix: string, name: string, flags: ClientFlags): Promise<void> {
  const existed = await withClient(flags, (client) => removeSchedule(client, new TaskKeys(prefix), name));
  if (!existed) throw new NonZeroResultError('keyNotFound', `there is no schedule ${name} below ${prefix}`);
  await writeRow(flags, { name, removed: true }, [`removed ${name}`]);
}
