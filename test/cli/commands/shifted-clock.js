// For `node --import`: the monotonic clock of this process runs ahead by the milliseconds in the file that
// CLOCK_SHIFT_FILE names. A test can so use a long lease and still make its renewal due at a moment it chooses.

import { readFileSync } from 'node:fs';

const realMs = performance.now.bind(performance);
let shiftMs = 0;

performance.now = () => {
  // The file is empty while the test writes it.
  shiftMs = Math.max(shiftMs, Number(readFileSync(process.env.CLOCK_SHIFT_FILE, 'utf8')));
  return realMs() + shiftMs;
};
