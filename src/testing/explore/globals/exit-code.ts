// Gives each host its own `process.exitCode`. Node does not let that property be replaced, so a host borrows it from
// the start of its event until the promise callbacks of that event have run.

export type ExitCode = typeof process.exitCode;

interface Borrower {
  exitCode: ExitCode;
}

let borrower: Borrower | undefined;
let realExitCode: ExitCode;

export function lendExitCode(host: Borrower): void {
  if (borrower === host) return;
  reclaimExitCode();
  borrower = host;
  realExitCode = process.exitCode;
  if (host.exitCode !== realExitCode) process.exitCode = host.exitCode;
}

export function reclaimExitCode(): void {
  if (borrower === undefined) return;
  borrower.exitCode = process.exitCode;
  if (borrower.exitCode !== realExitCode) process.exitCode = realExitCode;
  borrower = undefined;
}
