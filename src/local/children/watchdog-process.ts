// The watchdog process, which kills the user's commands if kvorum dies. Each line on stdin lists the parent's
// current jobs. Stdin closes when the parent exits, even by SIGKILL, and the watchdog then kills the jobs
// listed on the last line.

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { runningJobs, signalJob, type Job } from './job.js';

/**
 * The maximum number of SIGKILL rounds. Several may be needed because a job can fork while it is being
 * killed. The limit exists because another user's process cannot be killed at all.
 */
const killAttemptsMax = 100;
const killIntervalMs = 20;

let jobs: readonly Job[] = [];
for await (const line of createInterface({ input: process.stdin })) {
  // The parent may have died in the middle of a line.
  if (line.endsWith(']')) jobs = JSON.parse(line) as Job[];
}
for (let round = 0; round < killAttemptsMax && jobs.length > 0; round++) {
  for (const job of jobs) signalJob(job, 'SIGKILL');
  await sleep(killIntervalMs);
  jobs = runningJobs(jobs);
}
