// For `node --import`: the monotonic clock of this process omits the time during which the process was
// stopped, as on a suspended machine. The wall clock keeps running. Each omission is reported on stderr.

/** Longer than any stall caused by a busy machine. */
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
