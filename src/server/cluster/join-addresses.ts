// Stops a member that was told to join an address at which another cluster responds. Its data directory would otherwise
// make it serve the old cluster, in the place where the operator expects a member of the new one.

import type { TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { compareLineage, lineageUrlPath, type Lineage } from './lineage.js';

const retryMs = 2_000;
/** The check ends this long after the start, so that a later reuse of an address cannot stop running members. */
export const joinCheckMs = 60_000;
const attemptsMax = joinCheckMs / retryMs;

export interface JoinAddressCheckOptions {
  readonly timers: Pick<Timers, 'set' | 'clear'>;
  readonly addresses: readonly string[];
  /** `undefined` if the node belongs to no cluster. */
  readonly lineage: Lineage | undefined;
  /** The page at a node's address, or `undefined`. */
  fetchPage(address: string, path: string): Promise<string | undefined>;
  fail(error: KvorumError): void;
}

/** Runs beside the node, so that an address that does not respond delays nothing. */
export class JoinAddressCheck {
  private readonly options: JoinAddressCheckOptions;
  private readonly timersByAddress = new Map<string, TimerHandle>();
  private isStopped = false;

  constructor(options: JoinAddressCheckOptions) {
    this.options = options;
  }

  start(): void {
    for (const address of new Set(this.options.addresses)) void this.check(address, 1);
  }

  stop(): void {
    this.isStopped = true;
    for (const timer of this.timersByAddress.values()) this.options.timers.clear(timer);
  }

  private async check(address: string, attempt: number): Promise<void> {
    const { lineage, fetchPage, timers, fail } = this.options;
    if (lineage === undefined) return;
    const relation = compareLineage(lineage, await fetchPage(address, lineageUrlPath));
    if (this.isStopped || relation === 'same') return;
    if (relation !== 'unknown') return fail(otherClusterError(address));
    if (attempt === attemptsMax) return;
    this.timersByAddress.set(
      address,
      timers.set(retryMs, () => void this.check(address, attempt + 1)),
    );
  }
}

export function otherClusterError(address: string): KvorumError {
  return new KvorumError(
    'IDENTITY',
    `the data directory belongs to another cluster than the one at the --join address ${address}: to join that cluster, move the directory aside and keep it until its data is no longer needed; to stay in this one, start without --join`,
    { details: { isSuperseded: true, address } },
  );
}
