// `kvorum completion`: prints a shell completion script. The script contains the whole command tree, so
// pressing Tab starts no Node process and contacts no cluster.

import { Argument, type Command } from 'commander';
import { writeData } from '../terminal/output.js';
import { bashScript } from '../completion/bash.js';
import { fishScript } from '../completion/fish.js';
import { flattenCommands } from '../completion/tree.js';
import { zshScript } from '../completion/zsh.js';

const scriptGeneratorByShell = { bash: bashScript, zsh: zshScript, fish: fishScript };

/** `loadProgram` builds the program with all its commands, which `program` may lack. */
export function addCompletionCommand(program: Command, loadProgram: () => Promise<Command>): void {
  program
    .command('completion')
    .description('print the completion script for a shell')
    .addArgument(new Argument('<shell>', 'bash, zsh or fish').choices(Object.keys(scriptGeneratorByShell)))
    .action(async (shell: keyof typeof scriptGeneratorByShell) => {
      await writeData(`${scriptGeneratorByShell[shell](flattenCommands(await loadProgram()))}\n`);
    });
}
