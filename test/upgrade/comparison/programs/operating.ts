// The commands with which an operator inspects a cluster and changes its keys and users.

import { until } from '../../../waiting.js';
import { fieldsOf } from '../results.js';
import type { Program } from '../run.js';

/** The results of the checks depend on the machine's load. */
function namesOfChecks(lines: unknown[]): object {
  const [{ checks }] = lines as [{ checks: { name: string }[] }];
  return Object.fromEntries(checks.map(({ name }) => [name, true]));
}

export const operating: Program = {
  name: 'operating',
  async run(run) {
    await run.command('put', 'put a 1');
    await run.command('put with a wrong revision', 'put a 2 --if-revision 9');
    await run.command('ttl', 'ttl a --set 1h');
    await run.command('history', 'history a --times');
    await run.command('du', 'du');
    await run.command('role put', 'access role put app --read-write app/');
    await run.command('role put that removes a grant', 'access role put app --read app/');
    await run.command('user put with a wrong version', 'access user put app --role app --if-version 1');
    await run.setup.lock('jobs/nightly');
    await run.command('lock --show', 'lock --show jobs/nightly', { select: fieldsOf });
    await run.command('lease list', 'lease list --owners', { select: fieldsOf });
    await run.command('status', 'status', { select: fieldsOf });
    await run.command('doctor', 'doctor --no-probe', { select: namesOfChecks });

    const kv = await run.connect();
    for (const line of ['top', 'top --user operator']) {
      await run.uncountedStep(line, async () => {
        let result: object | undefined;
        const running = run.execute(`${line} --interval 1s`, { select: fieldsOf }).then((value) => (result = value));
        await until(() => kv.get('a').then(() => result), 'top to end');
        return running;
      });
    }
  },
};
