// Resolves host names for the connections of nodes and clients, so that a name whose resolver hangs delays no
// other name.
//
// `getaddrinfo` cannot be cancelled and runs on libuv's thread pool, of which look-ups may take half. Redialing a
// dead member would fill that half and queue all other names behind it. So each name has one look-up at a time,
// slow names leave a thread free, and a name's last addresses stand in for a look-up that is late or fails.

import * as dnsModule from 'node:dns';
import type { LookupAddress, LookupOptions } from 'node:dns';

type ResolveCallback = (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void;
type LookupCallback = (error: NodeJS.ErrnoException | null, address: string | LookupAddress[], family?: number) => void;

export interface HostLookupOptions {
  /** Never calls `done` before it returns. */
  resolve(name: string, options: LookupOptions, done: ResolveCallback): void;
  /** Calls `callback` after the delay, and returns a function that cancels it. */
  setTimer(delayMs: number, callback: () => void): () => void;
  /** How many look-ups the thread pool runs at once. */
  threadCount(): number;
}

interface HostEntry {
  addresses: LookupAddress[] | undefined;
  /** Its current or last look-up took longer than `slowLookupThresholdMs`. */
  isSlow: boolean;
  /** The callers that wait for the look-up in progress; `undefined` if there is none. */
  waiters: ResolveCallback[] | undefined;
}

const slowLookupThresholdMs = 250;
const cachedHostsMax = 1_024;
/** Callers give up without notice, so the oldest are failed while a look-up hangs. */
const waitersMax = 16_384;

export class HostLookup {
  private readonly options: HostLookupOptions;
  /** Least recently used first. */
  private readonly entriesByHost = new Map<string, HostEntry>();

  constructor(options: HostLookupOptions) {
    this.options = options;
  }

  /** The `lookup` option of `net.connect`. All callers must ask for the same address family. */
  readonly lookup = (host: string, options: LookupOptions, callback: LookupCallback): void => {
    const done: ResolveCallback = (error, addresses) => {
      const [first] = addresses;
      if (options.all === true || first === undefined) callback(error, [...addresses]);
      else callback(null, first.address, first.family);
    };
    const name = this.touchEntry(host);
    const isRunning = name.waiters !== undefined;
    if (!isRunning && (!name.isSlow || this.hasSpareThread())) this.startLookup(host, name, options);
    if (name.waiters === undefined || (name.isSlow && isRunning && name.addresses !== undefined)) {
      this.options.setTimer(0, () => notifyWaiters(name, [done], busyError(host)));
    } else if (name.waiters.push(done) > waitersMax) {
      notifyWaiters(name, name.waiters.splice(0, 1), busyError(host));
    }
  };

  /** Whether connections to the host wait for a look-up, because no earlier addresses can stand in for it. */
  isPending(host: string): boolean {
    const name = this.entriesByHost.get(host);
    return name?.waiters !== undefined && name.addresses === undefined;
  }

  private startLookup(host: string, name: HostEntry, options: LookupOptions): void {
    const waiters: ResolveCallback[] = [];
    let isLate = false;
    this.options.resolve(host, { ...options, all: true }, (error, addresses) => {
      cancelTimer();
      name.isSlow = isLate;
      name.waiters = undefined;
      if (error === null) name.addresses = addresses;
      notifyWaiters(name, waiters, error);
    });
    name.waiters = waiters;
    const cancelTimer = this.options.setTimer(slowLookupThresholdMs, () => {
      isLate = name.isSlow = true;
      if (name.addresses !== undefined) notifyWaiters(name, waiters.splice(0), null);
    });
  }

  private hasSpareThread(): boolean {
    const slow = [...this.entriesByHost.values()].filter(({ isSlow, waiters }) => isSlow && waiters !== undefined);
    return slow.length < Math.max(1, this.options.threadCount() - 1);
  }

  private touchEntry(host: string): HostEntry {
    const name = this.entriesByHost.get(host) ?? { addresses: undefined, isSlow: false, waiters: undefined };
    this.entriesByHost.delete(host);
    const [oldest] = this.entriesByHost.keys();
    if (oldest !== undefined && this.entriesByHost.size >= cachedHostsMax) this.entriesByHost.delete(oldest);
    this.entriesByHost.set(host, name);
    return name;
  }
}

function notifyWaiters({ addresses }: HostEntry, waiters: readonly ResolveCallback[], error: Error | null): void {
  for (const done of waiters) done(addresses === undefined ? error : null, addresses ?? []);
}

function busyError(host: string): NodeJS.ErrnoException {
  const error = new Error(`getaddrinfo EAI_AGAIN ${host}: earlier look-ups have not finished`);
  return Object.assign(error, { code: 'EAI_AGAIN', syscall: 'getaddrinfo' });
}

const defaultPoolThreads = 4;

/** The size of libuv's thread pool. */
export function threadPoolSize(): number {
  return Number.parseInt(process.env['UV_THREADPOOL_SIZE'] ?? '', 10) || defaultPoolThreads;
}

// Captured at load time, so that fake timers installed later by a test cannot stall a connection.
const { setTimeout, clearTimeout } = globalThis;
// As in `node:net`, an application's replacement of `dns.lookup` is honored. CommonJS has no default export.
const dns = (dnsModule as { default?: typeof dnsModule }).default ?? dnsModule;

/** Shared by all nodes and clients of the process, like the thread pool. */
const sharedLookup = new HostLookup({
  // A replacement of `dns.lookup` may call back before it returns.
  resolve: (name, options, done) =>
    dns.lookup(name, { ...options, all: true }, (error, addresses) => queueMicrotask(() => done(error, addresses))),
  setTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
  threadCount: () => Math.ceil(threadPoolSize() / 2),
});

export const lookupHost: HostLookup['lookup'] = sharedLookup.lookup;

/** Names the look-up for which connections to `address` (host:port) are waiting, if there is one. */
export function describePendingLookup(address: string): string | undefined {
  // The address was dialed as part of a URL, whose host is in lower case.
  const host = address.replace(/:\d+$/, '').toLowerCase();
  return sharedLookup.isPending(host) ? `the DNS look-up of ${host} is still pending` : undefined;
}
