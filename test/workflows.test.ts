// The GitHub workflows cannot run in the tests. These checks keep them in step with the stages in .ci.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';

interface Workflow {
  readonly permissions: unknown;
  readonly jobs: Record<
    string,
    { permissions?: unknown; strategy?: { matrix: { stages: string[] } }; steps: { run?: string }[] }
  >;
}

const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');
const workflows = readdirSync(new URL('../.github/workflows', import.meta.url)).map(
  (name) => parse(read(`.github/workflows/${name}`)) as Workflow,
);
const jobs = workflows.flatMap((workflow) => Object.values(workflow.jobs));
/** The words of every command, once for each entry of its job's matrix. */
const commands = jobs.flatMap(({ strategy, steps }) =>
  steps
    .flatMap(({ run }) => run ?? [])
    .flatMap((run) =>
      (strategy?.matrix.stages ?? ['']).map((stages) => run.replace('${{ matrix.stages }}', stages).split(' ')),
    ),
);

test.each(['.ci/run', '.ci/release'])('the workflows run every stage of %s once', (script) => {
  const declared = [...read(script).matchAll(/^(?:optional_)?stages=\((.+)\)$/gm)].flatMap(([, names = '']) =>
    names.split(' '),
  );
  const called = commands.filter(([program]) => program === script).flatMap(([, ...names]) => names);
  expect(declared.length).toBeGreaterThan(5);
  // GitHub's runners lack the cgroups that the stages `systemd` and `kubernetes` need, and `network` needs root.
  const localOnly = ['systemd', 'kubernetes', 'network'];
  expect(called.sort()).toEqual(declared.filter((name) => !localOnly.includes(name)).sort());
});

test('the workflows run nothing else, and can only read the repository', () => {
  expect(new Set(commands.map(([program]) => program))).toEqual(new Set(['.ci/run', '.ci/release']));
  for (const { permissions } of workflows) expect(permissions).toEqual({ contents: 'read' });
  for (const job of jobs) expect(job).not.toHaveProperty('permissions');
});
