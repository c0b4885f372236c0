// Warns that a client's watches wait because of a limit. They retry without an error, so nothing else would show it.

import type { KvorumError } from '../../base/errors.js';
import type { ClientEngine } from '../engine/engine.js';
import { platform } from '../links/platform.js';

type Engine = Pick<ClientEngine, 'nowMs'>;

const warningIntervalMs = 600_000;
const warnedAtMsByEngine = new WeakMap<Engine, number>();

/** Warns at most once in ten minutes for each client. The message of `refusal` names the limit. */
export function warnOfWaitingWatch(engine: Engine, refusal: KvorumError): void {
  const nowMs = engine.nowMs();
  if (nowMs - (warnedAtMsByEngine.get(engine) ?? -Infinity) < warningIntervalMs) return;
  warnedAtMsByEngine.set(engine, nowMs);
  platform.warn(
    `a watch, live view or worker receives no changes while it waits for a free stream: ${refusal.message}`,
  );
}
