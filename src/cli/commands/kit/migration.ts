// `kvorum migration`: shows which migrations are applied, and how far the next one is.

import type { Command } from 'commander';
import { migrationStatus } from '../../../kit/migrate/layout.js';
import { withClient, type ClientFlags } from '../../terminal/options.js';
import { formatError, formatTime, addKitCommand, writeRow } from './shared.js';

export function addMigrationCommands(program: Command): void {
  const migration = program.command('migration').description('inspect the migrations of kvorum/kit');
  addKitCommand(migration, 'status', 'migrate', 'migrations/')
    .description('list the applied migrations and an unfinished one: ID, state, time, entries done and error')
    .action(async (prefix: string, flags: ClientFlags) => {
      const { applied, progress, failure, isRunning } = await withClient(flags, (client) =>
        migrationStatus(client, prefix, { timeoutMs: flags.timeout }),
      );
      for (const { id, checksum, timeMs } of applied) {
        const cells = [id, 'applied', formatTime(timeMs), undefined, undefined];
        await writeRow(flags, { id, state: 'applied', timeMs, checksum }, cells);
      }
      const id = progress?.id ?? failure?.id;
      if (id === undefined) return;
      const state = isRunning ? 'running' : failure === undefined ? 'interrupted' : 'failed';
      const [entries, timeMs, error] = [progress?.entries ?? 0, failure?.timeMs, failure?.error];
      const time = timeMs === undefined ? undefined : formatTime(timeMs);
      await writeRow(flags, { id, state, timeMs, entries, error }, [id, state, time, entries, formatError(error)]);
    });
}
