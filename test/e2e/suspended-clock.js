// For `node --import`: the monotonic clock of this process leaves out the time in which the process stood
// still, as that of a machine that is suspended does. The wall clock goes on. Says so on stderr.

/** Longer than a busy machine holds a process up. */
const stoodMsMin = 10_000;
const realMs = performance.now.bind(performance);
let [lastMs, leftOutMs] = [realMs(), 0];

performance.now = () => {
  const nowMs = realMs();
  if (nowMs - lastMs >= stoodMsMin) {
    leftOutMs += nowMs - lastMs;
    console.error('time was left out');
  }
  lastMs = nowMs;
  return nowMs - leftOutMs;
};
