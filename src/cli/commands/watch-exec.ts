// The command that `kvorum watch --exec` runs for each change. The change is in its environment, as far as it
// fits there, and whole on its stdin.

import { once } from 'node:events';
import type { Entry } from '../../client/index.js';
import type { Supervisor } from '../children/supervisor.js';
import { decodeText, escapeKey, jsonOf } from '../terminal/escapes.js';
import { exitCodes, Finding } from '../terminal/exit-codes.js';
import { noticeToJson, type Notice } from './watch-notices.js';

/** Systems refuse longer ones, some from 32 KiB on. */
const variableBytesMax = 16_384;

/** `undefined` takes away what an outer command may have set. */
interface Variables {
  readonly KVORUM_KIND: string;
  readonly KVORUM_REVISION: string;
  /** As the next command takes it. */
  readonly KVORUM_KEY: string | undefined;
  readonly KVORUM_VALUE: string | undefined;
  readonly KVORUM_PREVIOUS: string | undefined;
}

/**
 * Resolves when the command has done its work; it need not read its stdin. Throws a `Finding` when it fails:
 * what it was run for is not done then.
 */
export async function runFor(
  notice: Notice,
  command: string,
  connection: NodeJS.ProcessEnv,
  supervisor: Supervisor,
): Promise<void> {
  const variables = variablesOf(notice);
  const child = supervisor.spawn(command, [], {
    shell: true,
    // So that it can ask the same cluster.
    env: { ...process.env, ...connection, ...variables },
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  child.stdin?.on('error', () => undefined);
  child.stdin?.end(`${jsonOf(noticeToJson(notice))}\n`);
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
  // What it left behind in the background may never read it.
  child.stdin?.destroy();
  if (code === 0) return;
  // Ctrl-C reaches the command too, and may reach it first.
  const isInterrupted = signal === 'SIGINT' || code === exitCodes.interrupted;
  const { KVORUM_KIND: kind, KVORUM_REVISION: revision, KVORUM_KEY: key } = variables;
  const subject = `${kind}${key === undefined ? '' : ` of ${key}`} at revision ${revision}`;
  throw new Finding(
    isInterrupted ? 'interrupted' : 'failure',
    `the command ended with ${signal ?? `exit code ${code}`} for the ${subject}`,
  );
}

function variablesOf(notice: Notice): Variables {
  if ('boundary' in notice) {
    const none = { KVORUM_KEY: undefined, KVORUM_VALUE: undefined, KVORUM_PREVIOUS: undefined };
    return { KVORUM_KIND: notice.boundary, KVORUM_REVISION: String(notice.revision), ...none };
  }
  const { kind, revision, key, entry, previous } = notice.event;
  return {
    KVORUM_KIND: kind,
    KVORUM_REVISION: String(revision),
    KVORUM_KEY: escapeKey(key),
    KVORUM_VALUE: variableOf(entry),
    KVORUM_PREVIOUS: variableOf(previous),
  };
}

/** The value as it stands, if a variable can hold it: text without zero bytes, and not too long. */
function variableOf(entry: Entry | undefined): string | undefined {
  if (entry === undefined || entry.value.length > variableBytesMax) return undefined;
  const text = decodeText(entry.value);
  return text?.includes('\0') ? undefined : text;
}
