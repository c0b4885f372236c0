// Selects dead letters by their failure, for the CLI and the HTTP API, whose callers cannot pass a function.

import type { TaskStatus } from '../types.js';

export interface FailureFilter {
  readonly failedStep?: string | undefined;
  readonly errorContains?: string | undefined;
}

/** A task matches if it meets every condition that is given. */
export function createFailurePredicate({ failedStep, errorContains }: FailureFilter): (task: TaskStatus) => boolean {
  return (task) =>
    (failedStep === undefined || task.failedStep === failedStep) &&
    (errorContains === undefined || task.error?.message.includes(errorContains) === true);
}
