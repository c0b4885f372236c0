// Starts a run of `kvorum chaos` that keeps pausing a service.

import { join } from 'node:path';
import { readProcFile } from '../../src/local/children/process-table.js';
import { until } from '../waiting.js';
import { startCommand, temporaryDirectory, untilPrints } from '../e2e/processes.js';

/** Starts a run whose service is paused again and again. Both programs print a child's pid and their endpoints. */
export async function startPausing() {
  const out = join(temporaryDirectory(), 'out');
  const script = 'echo "token file: ${KVORUM_TOKEN_FILE-none}"; sleep 600 & echo $! $KVORUM_ENDPOINTS; wait';
  const flags = ['--seconds', '600', '--seed', '1', '--clients', '1', '--faults', 'app-pause', '--out', out];
  const options = { ownGroup: true, environment: { KVORUM_TOKEN_FILE: join(out, 'token-of-another-cluster') } };
  const running = startCommand(['chaos', ...flags, '--app', script, '--', 'sh', '-c', script], options);
  const printedBy = async (id: string) => {
    const pattern = new RegExp(`^${id} \\| (\\d+) (\\S+)\\n`, 'm');
    await untilPrints(running, pattern);
    const [, pid, endpoints = ''] = pattern.exec(running.stderr()) ?? [];
    return { pid: Number(pid), endpoints: endpoints.split(',') };
  };
  const [app, command] = [await printedBy('app1'), await printedBy('command')];
  const untilPaused = () => until(() => /\) T /.test(readProcFile(app.pid, 'stat') ?? ''), 'a pause', running.stderr);
  return { out, running, app, command, untilPaused };
}
