// The `kv.clock` of a host, which follows the skips of the scenario.

import type { ClientEngine } from '../../../client/engine/engine.js';
import type { ClientClock } from '../../../client/runtime/clock-types.js';
import { createClientClock } from '../../../client/runtime/clock.js';
import { timeoutMsMax } from '../../../wire/limits.js';
import { timerSource } from '../globals/calendar.js';
import { currentHost, findCallSite, hostContext, type Host } from '../globals/host.js';
import { captureCallSite } from '../requests/call-sites.js';
import type { Stage } from './stage.js';

type HostEngine = ClientEngine & { readonly host: Host };

export function createHostClock(stage: Stage, engine: HostEngine): ClientClock {
  const { calendar } = stage.cluster;
  const nowMs = (): number => engine.nowMs() + calendar.skippedMs;
  const clock = createClientClock({
    nowMs,
    wallMs: () => {
      // The kit reads the clock while its caller is still on the stack.
      if (stage.mode.isForStory && hostContext.getStore()?.kitCall !== undefined) findCallSite(true);
      return engine.wallMs() + calendar.skippedMs;
    },
    randomId: () => engine.randomId(),
    randomBytes: (length) => engine.randomBytes(length),
    beginCallerWait: () => engine.beginCallerWait(),
    endCallerWait: () => engine.endCallerWait(),
    setDeadline: (atMs, done) => setDeadline(stage, engine, Math.round((atMs - nowMs()) * 1_000) / 1_000, done),
  });
  const sleepTooLong: ClientClock['sleep'] = async (delayMs, options) => {
    currentHost()?.events.onTimerOverflow?.(delayMs);
    return clock.sleep(delayMs, options);
  };
  return {
    ...clock,
    sleep: (delayMs, options) => (delayMs > timeoutMsMax ? sleepTooLong : clock.sleep)(delayMs, options),
  };
}

function setDeadline(stage: Stage, engine: HostEngine, delayMs: number, done: (isClosed: boolean) => void): () => void {
  const host = currentHost() ?? engine.host;
  // The timers of the kit are no limits that an outage must outlast, and what it has scheduled is known from its keys.
  const isUsers = delayMs >= 1_000 && captureCallSite(false)?.isThroughKit === false;
  let isPending = true;
  let isClosed = false;
  const cancel = stage.cluster.calendar.setTimer(
    { delayMs, source: isUsers ? timerSource(delayMs) : undefined, host },
    (leftMs, onDue) => {
      const set = (): (() => void) =>
        engine.setDeadline(engine.nowMs() + leftMs, (hasClosed) => {
          isClosed = hasClosed;
          onDue();
        });
      return hostContext.run({ host }, set);
    },
    () => {
      isPending = false;
      done(isClosed);
    },
  );
  if (isUsers) host.events.onTimerSet(delayMs, () => !isPending);
  return () => {
    isPending = false;
    cancel();
  };
}
