// Notices the work of a host that virtual time cannot include, and lets a run wait for it. Its hook slows every promise,
// so only the run that examines a failure uses it.

import { AsyncResource, createHook } from 'node:async_hooks';
import { currentHost, runOutsideHosts } from '../globals/host.js';
import { captureCallSite, captureStack, type CallSite } from '../requests/call-sites.js';

export type RealWorkKind = 'threadPool' | 'files' | 'timer' | 'socket' | 'process';

export interface RealWork {
  readonly kind: RealWorkKind;
  readonly callSite: CallSite | undefined;
}

/** Node completes a resource only after the hook has seen it, so its state is read later. */
interface Candidate extends RealWork {
  /** Whether a callback is still to come. */
  isPending(): boolean;
  /** A timer that is far off is reported, but not awaited. */
  isNear?(): boolean;
  /** Whether it can become pending again, as a stream of zlib does with each chunk. */
  readonly isReusable?: boolean;
}

/** Captured at load time, so that a test's fake timers do not affect it. */
const realSetTimeout = globalThis.setTimeout;
const pollMs = 2;
const pollsMax = 2_500;
const awaitedTimerMsMax = 1_000;

export class RealWorkMonitor {
  private readonly workByKind = new Map<RealWorkKind, RealWork>();
  private readonly candidateById = new Map<number, Candidate>();
  private pollCount = 0;
  private readonly hook = createHook({
    init: (id, type, _triggerId, resource) => this.onResource(id, type, resource),
    before: (id) => this.onCallback(id),
  });
  private readonly isOwnHost: () => boolean;

  /** Other searches may run at the same time, so `hosts` lists those of this run. */
  constructor(hosts: readonly unknown[]) {
    this.isOwnHost = () => hosts.includes(currentHost());
    this.hook.enable();
  }

  /** One example of each kind. */
  get work(): RealWork[] {
    return [...this.workByKind.values()];
  }

  stop(): void {
    this.hook.disable();
  }

  /** Waits in real time for the pending callbacks, for about five seconds in a whole run. */
  async waitUntilIdle(): Promise<void> {
    for (; this.pollCount < pollsMax; this.pollCount++) {
      let hasPending = false;
      for (const [id, candidate] of this.candidateById) {
        const isPending = candidate.isPending();
        if (isPending) this.record(candidate);
        if (isPending && candidate.isNear?.() !== false) hasPending = true;
        else if (candidate.isReusable !== true) this.candidateById.delete(id);
      }
      if (!hasPending) return;
      await new Promise((resolve) => runOutsideHosts(() => realSetTimeout(resolve, pollMs)));
    }
  }

  private onResource(id: number, type: string, resource: object): void {
    if (type === 'PROMISE' || type === 'TickObject' || resource instanceof AsyncResource) return;
    const candidate = this.isOwnHost() ? classify(type, resource) : undefined;
    if (candidate !== undefined) this.candidateById.set(id, { ...candidate, callSite: captureCallSite(true) });
  }

  private onCallback(id: number): void {
    const candidate = this.candidateById.get(id);
    if (candidate === undefined) return;
    this.record(candidate);
    if (candidate.isReusable !== true) this.candidateById.delete(id);
  }

  private record({ kind, callSite }: RealWork): void {
    if (this.workByKind.get(kind)?.callSite === undefined) this.workByKind.set(kind, { kind, callSite });
  }
}

/** `type` is the name that node:async_hooks gives the resource. */
function classify(type: string, resource: object): Omit<Candidate, 'callSite'> | undefined {
  const field = (name: string): unknown => Reflect.get(resource, name);
  const always = (): boolean => true;
  const never = (): boolean => false;
  if (/^(TCP|TCPSERVER|UDP|GETADDRINFOREQ|QUERY)WRAP$/.test(type))
    return { kind: 'socket', isPending: always, isNear: never };
  if (type === 'PROCESSWRAP' || type === 'WORKER') return { kind: 'process', isPending: always, isNear: never };
  if (/^(FSREQ|FILEHANDLECLOSEREQ)/.test(type)) return { kind: 'files', isPending: always };
  if (type === 'ZLIB') return { kind: 'threadPool', isPending: () => Boolean(field('buffer')), isReusable: true };
  if (type === 'Timeout' || type === 'Immediate') {
    return {
      kind: 'timer',
      isPending: () => field('_destroyed') !== true && (resource as NodeJS.Timeout).hasRef(),
      isNear: () => Number(field('_idleTimeout') ?? 0) <= awaitedTimerMsMax,
    };
  }
  if (type.endsWith('REQUEST')) {
    // The synchronous functions of `crypto` create such a job too, but give it no callback.
    const isWebCrypto = type !== 'RANDOMBYTESREQUEST' && captureStack().includes('internal/crypto/webcrypto');
    return { kind: 'threadPool', isPending: () => isWebCrypto || typeof field('ondone') === 'function' };
  }
  // Node's own types are in capitals. The others are the jobs of native addons, such as bcrypt.
  return type === type.toUpperCase() ? undefined : { kind: 'threadPool', isPending: always };
}
