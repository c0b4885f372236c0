// Standard error as a `LogOutput`. Writes run on the thread pool, so a hung disk blocks one pool thread and
// the log lines, but not the node.

import { close, constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import { hasProcFiles } from '../../base/platform.js';
import type { LogOutput } from './log-sink.js';

const stderrFd = 2;

/** The caller must close the result. */
export function openStandardError(): LogOutput {
  const own = reopenNonBlocking();
  const target = own ?? stderrFd;
  return {
    write: (bytes, done) => write(target, bytes, done),
    writeSync: (bytes) => writeSync(target, bytes),
    close: () => {
      if (own !== undefined) close(own, () => undefined);
    },
  };
}

/**
 * Reopens a pipe or terminal through Linux's `/proc` in non-blocking mode. The mode of the inherited
 * descriptor is shared with other processes, any of which may change it, and a thread blocked on a stalled
 * reader would keep the process from exiting. Returns `undefined` if this is not possible; `kvorum start`
 * still does not block then, because Node makes these descriptors non-blocking.
 */
function reopenNonBlocking(): number | undefined {
  if (!hasProcFiles) return undefined;
  try {
    const kind = fstatSync(stderrFd);
    if (!kind.isFIFO() && !kind.isCharacterDevice()) return undefined;
    const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
    return openSync(`/proc/self/fd/${stderrFd}`, flags);
  } catch {
    return undefined;
  }
}
