// Runs the command of `kvorum watch --exec` for one change. The command receives the complete change on
// stdin, and the parts that fit in environment variables.

import { once } from 'node:events';
import type { Entry } from '../../client/index.js';
import type { Supervisor } from '../../local/children/supervisor.js';
import { tryDecodeUtf8, escapeKey, toJsonLine } from '../../base/escapes.js';
import { exitCodes, NonZeroResultError } from '../terminal/exit-codes.js';
import { noticeToJson, type WatchNotice } from './watch-notices.js';

/**
 * The largest value that is passed in an environment variable. Operating systems limit the size of a
 * variable, some to 32 KiB.
 */
const envValueBytesMax = 16_384;

/** `undefined` removes a variable inherited from an outer command. */
interface WatchEnvVariables {
  readonly KVORUM_KIND: string;
  readonly KVORUM_REVISION: string;
  /** Escaped, so that it can be passed to another kvorum command. */
  readonly KVORUM_KEY: string | undefined;
  readonly KVORUM_VALUE: string | undefined;
  readonly KVORUM_PREVIOUS: string | undefined;
}

/**
 * Resolves when the command succeeds, whether or not it read its stdin. Throws a `NonZeroResultError` if it fails,
 * because the change is then unprocessed.
 */
export async function runCommandForNotice(
  notice: WatchNotice,
  command: string,
  connection: NodeJS.ProcessEnv,
  supervisor: Supervisor,
): Promise<void> {
  const variables = buildEnvironment(notice);
  const child = supervisor.spawn(command, [], {
    shell: true,
    // Lets the command connect to the same cluster.
    env: { ...process.env, ...connection, ...variables },
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  child.stdin?.on('error', () => undefined);
  child.stdin?.end(`${toJsonLine(noticeToJson(notice))}\n`);
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
  // A background process that inherited the pipe may never read it.
  child.stdin?.destroy();
  if (code === 0) return;
  // Ctrl-C also reaches the command, possibly before this process.
  const isInterrupted = signal === 'SIGINT' || code === exitCodes.interrupted;
  const { KVORUM_KIND: kind, KVORUM_REVISION: revision, KVORUM_KEY: key } = variables;
  const subject = `${kind}${key === undefined ? '' : ` of ${key}`} at revision ${revision}`;
  throw new NonZeroResultError(
    isInterrupted ? 'interrupted' : 'failure',
    `the command ended with ${signal ?? `exit code ${code}`} for the ${subject}`,
  );
}

function buildEnvironment(notice: WatchNotice): WatchEnvVariables {
  if ('boundary' in notice) {
    const none = { KVORUM_KEY: undefined, KVORUM_VALUE: undefined, KVORUM_PREVIOUS: undefined };
    return { KVORUM_KIND: notice.boundary, KVORUM_REVISION: String(notice.revision), ...none };
  }
  const { kind, revision, key, entry, previous } = notice.event;
  return {
    KVORUM_KIND: kind,
    KVORUM_REVISION: String(revision),
    KVORUM_KEY: escapeKey(key),
    KVORUM_VALUE: toEnvValue(entry),
    KVORUM_PREVIOUS: toEnvValue(previous),
  };
}

/** The raw value, if a variable can hold it: text without NUL bytes, within the size limit. */
function toEnvValue(entry: Entry | undefined): string | undefined {
  if (entry === undefined || entry.value.length > envValueBytesMax) return undefined;
  const text = tryDecodeUtf8(entry.value);
  return text?.includes('\0') ? undefined : text;
}
