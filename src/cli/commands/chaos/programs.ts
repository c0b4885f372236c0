// Rejects a missing program of `kvorum chaos` before a cluster is started for it.

import { spawnSync } from 'node:child_process';
import type { ProgramSettings } from '../../../chaos/programs.js';
import { UsageError } from '../../terminal/exit-codes.js';

/** The first word of a shell command, if the shell takes it literally. */
const literalCommandPattern = /^\s*([\w./+-]+)(?:\s+(?![\s(])|$)/;

/** Throws `UsageError`. A program that this cannot examine fails later, when it is started. */
export function checkProgramsExist({ command, appCommands, checkCommand }: ProgramSettings): void {
  const [program] = command;
  if (program !== undefined && !shellCommandExists(program)) {
    const hint = /\s/.test(program) ? '; after --, give the program and its arguments as separate words' : '';
    throw new UsageError(`cannot run ${JSON.stringify(program)}: command not found${hint}`);
  }
  for (const app of appCommands) checkShellCommand('--app', app);
  if (checkCommand !== undefined) checkShellCommand('--check', checkCommand);
}

function checkShellCommand(option: string, commandLine: string): void {
  const [, word] = literalCommandPattern.exec(commandLine) ?? [];
  if (word !== undefined && !shellCommandExists(word))
    throw new UsageError(`${option}: cannot run ${JSON.stringify(word)}: command not found`);
}

/** Asks the shell, which also knows its keywords and built-in commands. True if there is no POSIX shell to ask. */
function shellCommandExists(program: string): boolean {
  if (program === '') return false;
  const { status } = spawnSync('/bin/sh', ['-c', 'command -v -- "$1"', 'sh', program], { stdio: 'ignore' });
  return status === 0 || status === null;
}
