// The watchdog's program. Each line on stdin lists the jobs of the parent. Stdin closes when the parent exits,
// even by SIGKILL; the watchdog then kills the jobs of the last line.

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { runningJobs, signalJob, type Job } from './job.js';

/** A job may fork while it is being killed. One that belongs to another user cannot be killed at all. */
const roundsMax = 100;
const roundMs = 20;

let jobs: readonly Job[] = [];
for await (const line of createInterface({ input: process.stdin })) {
  // The parent may have died in the middle of a line.
  if (line.endsWith(']')) jobs = JSON.parse(line) as Job[];
}
for (let round = 0; round < roundsMax && jobs.length > 0; round++) {
  for (const job of jobs) signalJob(job, 'SIGKILL');
  await sleep(roundMs);
  jobs = runningJobs(jobs);
}
