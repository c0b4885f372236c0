// Searches of `explore`. They replace the process's timers, so each build runs them in a process of its own.

import { fileURLToPath } from 'node:url';
import { startProgram } from '../../../e2e/processes.js';
import type { Program } from '../run.js';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export const explore: Program = {
  name: 'explore',
  run: (run) =>
    run.uncountedStep('explore', async () => {
      const words = ['--import', pathOf('../../../loader.js'), pathOf('explore-scenarios.ts'), run.build];
      const { code, stdout } = await startProgram(process.execPath, words).result;
      return { exitCode: code, ...(JSON.parse(stdout) as object) };
    }),
};
