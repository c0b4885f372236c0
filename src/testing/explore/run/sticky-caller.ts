// Finds an instance that stays broken, which a retry at another instance hides. An ordinary run only notes the suspicion.
// A run with a sticky caller then retries at the same instance for two minutes, and restarts it. The instance was broken
// if its replacement serves the call. If that one refuses too, as any standby does, the error belongs to a role.

import { outlastedMsMax } from '../plan.js';
import { describeError } from '../report/errors.js';
import { maskIds } from '../requests/steps.js';
import type { Attempt } from '../globals/work.js';
import type { Instance } from './instance.js';
import type { Stage } from './stage.js';

interface Failure {
  readonly instance: Instance;
  readonly position: number;
  readonly error: unknown;
  readonly isLate: boolean;
  readonly attempt: Attempt;
  readonly firedFaultCount: number;
}

/** Follows the attempts of one call. */
export class StickyCaller {
  private readonly stage: Stage;
  private readonly instances: readonly Instance[];
  private failure: Failure | undefined;
  private stuckSinceMs: number | undefined;
  private hasRestarted = false;

  constructor(stage: Stage, instances: readonly Instance[]) {
    this.stage = stage;
    this.instances = instances;
  }

  /** The position of the instance that must get the next attempt, if any. */
  get position(): number | undefined {
    return this.stuckSinceMs === undefined ? undefined : this.failure?.position;
  }

  /** The instance itself has thrown the error, and the caller will retry. */
  onError(instance: Instance, error: unknown, attempt: Attempt): void {
    const { stage } = this;
    if (this.hasRestarted) {
      stage.refusal = maskIds(describeError(this.failure?.error));
      return this.release();
    }
    if (!stage.hasFault) return;
    const { nowMs } = stage.cluster;
    this.failure = {
      instance,
      position: this.instances.indexOf(instance),
      error,
      isLate: nowMs >= stage.calmAtMs,
      attempt,
      firedFaultCount: stage.firedFaults.length,
    };
    if (stage.plan.stickyCaller !== true || stage.refusal !== undefined) return;
    this.stuckSinceMs ??= nowMs;
    if (nowMs < Math.max(this.stuckSinceMs, stage.calmAtMs) + outlastedMsMax) return;
    stage.log.add(instance.host.name, { type: 'turn', text: 'is restarted, because it keeps failing' });
    this.hasRestarted = true;
    instance.crash();
  }

  /** The instance has crashed or is silent, so the caller moves on. */
  release(): void {
    this.stuckSinceMs = undefined;
    this.hasRestarted = false;
  }

  onSuccess(instance: Instance): void {
    const { stage, failure } = this;
    if (failure === undefined || failure.instance === instance) return;
    const { error, isLate, attempt, firedFaultCount } = failure;
    if (this.hasRestarted) {
      const message =
        `${failure.instance.host.name} stays broken until it is restarted. ` +
        `Two minutes after the faults had ended, it still failed a call with: ${describeError(error)}`;
      stage.fail(new Error(message, { cause: error }));
    } else if (!failure.instance.host.isDead) {
      const hostName = failure.instance.host.name;
      stage.suspicions.push({ error: maskIds(describeError(error)), isLate, attempt, hostName, firedFaultCount });
    }
  }
}
