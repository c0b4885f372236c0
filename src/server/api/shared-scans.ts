// Lets identical large ranges that run at the same time share one scan, as when a fleet lists its services. Nothing is
// kept after the scan. Each read is still authorized, scheduled and charged for its own caller.

import type { StateMachine, Throttle } from '../../kv/state-machine.js';
import { runScan, type ScanRequest, type ScanResponse } from './scans.js';

type ScanCallback = (error: Error | undefined, response: ScanResponse) => void;

/** A smaller range is over before another could join it. */
const sharedLimitMin = 128;

/** Ranges with the same name have the same page. Returns `undefined` for a read that is not worth sharing. */
export function nameOfSharedRange(stateMachine: StateMachine, frame: ScanRequest): string | undefined {
  if (frame.kind !== 'range' || frame.limit < sharedLimitMin) return undefined;
  const { start, end, limit, reverse, keysOnly, scanLimits } = frame;
  // A read of the present must not join a scan that began before the latest write.
  const revision = frame.revision === 0 ? `latest ${stateMachine.revision}` : frame.revision;
  return JSON.stringify([start, end, revision, limit, reverse, keysOnly, scanLimits?.pageBytesMax]);
}

export class SharedScans {
  private readonly stateMachine: StateMachine;
  /** The reads that wait for each running scan. The limit on running reads bounds both. */
  private readonly waitersByScan = new Map<string, ScanCallback[]>();

  constructor(stateMachine: StateMachine) {
    this.stateMachine = stateMachine;
  }

  /** Like `runScan`. */
  run(frame: ScanRequest, throttle: Throttle, done: ScanCallback): void {
    const { stateMachine, waitersByScan } = this;
    const name = nameOfSharedRange(stateMachine, frame);
    if (name === undefined) return runScan(stateMachine, frame, throttle, done);
    const running = waitersByScan.get(name);
    if (running !== undefined) return void running.push(this.createWaiter(frame, throttle, done));
    const waiters: ScanCallback[] = [];
    waitersByScan.set(name, waiters);
    runScan(stateMachine, frame, throttle, (error, response) => {
      waitersByScan.delete(name);
      for (const waiter of waiters) waiter(error, response);
      done(error, response);
    });
  }

  /** The scan may have failed for its own caller's deadline, so after an error each waiter scans for itself. */
  private createWaiter(frame: ScanRequest, throttle: Throttle, done: ScanCallback): ScanCallback {
    return (scanError, response) => {
      const records = response.kind === 'page' ? response.records : [];
      const bytes = records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      throttle((error) => {
        if (error === undefined && scanError !== undefined) runScan(this.stateMachine, frame, throttle, done);
        else done(error, { ...response, requestId: frame.requestId });
      }, bytes);
    };
  }
}
