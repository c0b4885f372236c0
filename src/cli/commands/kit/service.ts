// `kvorum service`: lists the registered instances of services.

import type { Command } from 'commander';
import { listInstances } from '../../../kit/service/layout.js';
import { parseUtf8Argument } from '../../terminal/guard.js';
import { addClientFlags, withClient, type ClientFlags } from '../../terminal/options.js';
import { writeRow } from './shared.js';

export function addServiceCommands(program: Command): void {
  const service = program.command('service').description('inspect the services of kvorum/kit');
  addClientFlags(service.command('list'))
    .description('list healthy instances: service, ID, address and metadata, separated by tabs')
    .argument(
      '<prefix>',
      'the prefix given to service(), or the start of several, such as services/',
      parseUtf8Argument,
    )
    .action(async (prefix: string, flags: ClientFlags) => {
      const options = { timeoutMs: flags.timeout };
      for (const instance of await withClient(flags, (client) => listInstances(client, prefix, options))) {
        await writeRow(flags, instance, [
          instance.service,
          instance.id,
          instance.address,
          JSON.stringify(instance.meta),
        ]);
      }
    });
}
