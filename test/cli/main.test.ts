// Tests that each command line loads only the commands it needs, and that every command is reachable.

import { describe, expect, test } from 'vitest';
import { commandsOf, createProgram, nameOf } from '../../src/cli/main.js';

describe('the program', () => {
  test('loads each command by its name, with few others', async () => {
    const all = commandsOf(await createProgram());
    expect(all.length).toBeGreaterThan(40);
    for (const command of all) {
      const name = nameOf(command);
      const alone = await createProgram(name.split(' '));
      expect(commandsOf(alone).map(nameOf), name).toContain(name);
      const others = commandsOf(alone).filter((other) => !nameOf(other).startsWith(`${name.split(' ')[0]} `));
      expect(others.length, name).toBeLessThan(10);
    }
  });

  test('loads all commands if the arguments name none', async () => {
    const all = commandsOf(await createProgram()).length;
    for (const argv of [['gte'], ['--help'], ['help', 'get'], ['toString']]) {
      expect(commandsOf(await createProgram(argv)), argv.join(' ')).toHaveLength(all);
    }
  });
});
