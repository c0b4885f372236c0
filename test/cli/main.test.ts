// Tests that each command line loads only the commands it needs, and that every command is reachable.

import { describe, expect, test } from 'vitest';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';

describe('the program', () => {
  test('loads each command by its name, with few others', async () => {
    const all = runnableCommands(await createProgram());
    expect(all.length).toBeGreaterThan(40);
    for (const command of all) {
      const name = fullCommandName(command);
      const alone = await createProgram(name.split(' '));
      expect(runnableCommands(alone).map(fullCommandName), name).toContain(name);
      const others = runnableCommands(alone).filter(
        (other) => !fullCommandName(other).startsWith(`${name.split(' ')[0]} `),
      );
      expect(others.length, name).toBeLessThan(10);
    }
  });

  test('loads all commands if the arguments name none', async () => {
    const all = runnableCommands(await createProgram()).length;
    for (const argv of [['gte'], ['--help'], ['help', 'get'], ['toString']]) {
      expect(runnableCommands(await createProgram(argv)), argv.join(' ')).toHaveLength(all);
    }
  });
});
