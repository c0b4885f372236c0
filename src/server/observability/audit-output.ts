// Opens the destination of the audit log: a file, or standard error.

import { close, constants, openSync, write, writeSync } from 'node:fs';
import { KvorumError } from '../../base/errors.js';
import type { LogOutput } from './log-sink.js';
import { openStandardError } from './standard-error.js';

/** Appending lets a tool rotate the file by truncating it. Without `O_NONBLOCK`, a named pipe could block. */
const openFlags = constants.O_WRONLY | constants.O_CREAT | constants.O_APPEND | constants.O_NONBLOCK;

/** The caller must close the result. Throws `CONFIG` if the file cannot be opened. */
export function openAuditOutput(path: string | undefined): LogOutput {
  if (path === undefined) return openStandardError();
  try {
    const descriptor = openSync(path, openFlags, 0o600);
    return {
      write: (bytes, done) => write(descriptor, bytes, done),
      writeSync: (bytes) => writeSync(descriptor, bytes),
      close: () => close(descriptor, () => undefined),
    };
  } catch (cause) {
    const message = `cannot open the audit file ${path}: ${(cause as Error).message}; correct --audit-file or audit.file`;
    throw new KvorumError('CONFIG', message, { cause });
  }
}
