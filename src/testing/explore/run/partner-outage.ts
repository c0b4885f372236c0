// A partner that stays down. The outage lasts until a loop that retries within one piece of work has given up, but ends
// in time for what retries durably: the kit's tasks, and callers.

import type { RecordedRequest } from './events.js';
import type { Stage } from './stage.js';

/** This is less than the 15 s over which a task spreads its attempts by default. */
export const partnerDownMsMin = 10_000;
/** A loop in the background may never give up, and `settle` must outlast its next pause. */
const loopMsMax = 60_000;
/** The packages retry, p-retry and async-retry make 11 tries by default, within 17 minutes, or 34 with jitter. */
const triesMax = 11;
const triesMsMax = 40 * 60_000;

export class PartnerOutage {
  private readonly stage: Stage;
  private readonly startMs: number;
  private readonly failedCalls: RecordedRequest[] = [];

  constructor(stage: Stage) {
    this.stage = stage;
    this.startMs = stage.cluster.calendar.nowMs;
  }

  /** Whether the partner is still down for this call. The first call that it serves ends the outage. */
  fails(call: RecordedRequest): boolean {
    const { stage } = this;
    const downMs = stage.cluster.calendar.nowMs - this.startMs;
    const isSameWork = ({ hostName, attempt }: RecordedRequest): boolean =>
      hostName === call.hostName && attempt === call.attempt;
    const tries = this.failedCalls.filter(isSameWork);
    const lastTryMs = tries.at(-1)?.sentAtMs;
    if (downMs >= partnerDownMsMin) {
      if (lastTryMs === undefined) return false;
      const isAwaited = call.attempt !== undefined && tries.length < triesMax && downMs < triesMsMax;
      const hasWritten = stage.log.requests.some(
        (other) => other.role === 'write' && other.sentAtMs > lastTryMs && isSameWork(other),
      );
      if (hasWritten || (downMs >= loopMsMax && !isAwaited)) return false;
    }
    // With jitter, the next pause may be four times as long as the last.
    stage.allowMoreTime(4 * (call.sentAtMs - (lastTryMs ?? call.sentAtMs)));
    stage.disturbFor(stage.plan.outageMs);
    this.failedCalls.push(call);
    call.outageCause = this.failedCalls[0] ?? call;
    return true;
  }
}
