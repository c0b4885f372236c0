// Detects that the parent process has exited. npm passes SIGTERM only to the shell of a script, and a shell such
// as dash exits without passing it on.

const pollMs = 200;
/** Read at startup, because an orphan gets a new parent. */
const parentPid = process.ppid;

/** Calls back once. It does not keep this process alive. */
export function onParentExit(callback: () => void): void {
  const timer = setInterval(() => {
    if (isParentRunning()) return;
    clearInterval(timer);
    callback();
  }, pollMs).unref();
}

function isParentRunning(): boolean {
  if (process.platform !== 'win32') return process.ppid === parentPid;
  // On Windows, an orphan keeps the ID of its parent.
  try {
    return process.kill(parentPid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}
