// How a node is reached: its network, its certificates, and a second address for health checks where that is
// wanted. Without TLS a node must listen for its own machine only, unless the operator has said otherwise:
// the log, the status and the metrics repeat that then.

import type { Report } from '../base/env.js';
import { startupEarlyMs } from '../certificates/credentials.js';
import type { HttpRoutes } from '../transport/http.js';
import { HealthListener } from '../transport/health.js';
import { defaultTransportLimits, type TransportLimits } from '../transport/limits.js';
import type { TlsPolicy } from '../transport/security.js';
import { WebSocketNetwork } from '../transport/websocket-network.js';
import { splitAddress } from './config/address.js';
import { loadDenied, loadTlsPolicy, versionOf, type TlsConfig } from './config/tls.js';
import type { NodeEvent } from './events.js';
import { checkExposure, isLoopback, listenOnceKnown } from './listening.js';
import { OwnCertificates } from './operate/own-certificates.js';
import { systemClock, systemTimers } from './platform.js';

export interface EntranceOptions {
  readonly nodeId: string;
  /** host:port. */
  readonly listen: string;
  /** host:port of a second address for health checks; `undefined`: there is none. */
  readonly health: string | undefined;
  readonly tls: TlsConfig | undefined;
  readonly passphrase: string | undefined;
  readonly isInsecure: boolean;
}

export interface EntranceParts {
  readonly limits: Partial<TransportLimits>;
  readonly report: Report<NodeEvent>;
  readonly routes: () => HttpRoutes;
}

/** What was read, and the version that its files had before. */
export interface LoadedTls {
  readonly policy: TlsPolicy;
  readonly version: string;
}

/** What health checks may ask for without a certificate. */
const openPages = ['/livez', '/readyz'] as const;

export class Entrance {
  readonly network: WebSocketNetwork;
  readonly certificates: OwnCertificates | undefined;
  /** Other machines may reach the address, and nobody has to prove who he is. */
  readonly isOpen: boolean;
  private readonly options: EntranceOptions;
  private readonly parts: EntranceParts;
  private health: HealthListener | undefined;

  /** `loaded`: what `loadTls` gives for these options. */
  constructor(options: EntranceOptions, loaded: LoadedTls | undefined, parts: EntranceParts) {
    const { listen, tls } = options;
    const { limits, report, routes } = parts;
    this.options = options;
    this.parts = parts;
    this.isOpen = tls?.clients !== 'required' && !isLoopback(listen);
    this.network = new WebSocketNetwork({
      ...splitAddress(listen),
      report,
      routes,
      limits,
      tls: loaded?.policy,
    });
    if (loaded === undefined || tls === undefined) return;
    const parameters = {
      clock: systemClock,
      timers: systemTimers,
      report,
      load: () => readTlsPolicy(options, tls),
      loadDenied: () => loadDenied(tls, options.nodeId),
      version: () => versionOf(tls, options.nodeId),
      use: (renewed: TlsPolicy) => this.network.renew(renewed),
    };
    this.certificates = new OwnCertificates(parameters, loaded.policy, loaded.version);
  }

  /** What is wrong, for the status; empty when nothing is. */
  get trouble(): string {
    const own = this.certificates?.trouble ?? '';
    if (own !== '' || !this.isOpen) return own;
    return `whoever reaches ${this.options.listen} reads and writes: clients show no certificate`;
  }

  /** Rejects with `CONFIG`, naming the address and what to do, when one cannot be listened on. */
  async listen(): Promise<void> {
    const { listen, health } = this.options;
    const { report, limits, routes } = this.parts;
    await listenOnceKnown(() => this.network.listen(), listen, report);
    if (this.isOpen) report({ kind: 'listensInTheOpen', listen });
    if (health === undefined) return;
    const all = routes();
    const pages = Object.fromEntries(openPages.map((path) => [path, all[path] ?? {}]));
    this.health = await HealthListener.open({
      ...splitAddress(health),
      routes: pages,
      limits: { ...defaultTransportLimits, ...limits },
      report,
    });
  }

  async close(): Promise<void> {
    this.certificates?.stop();
    await this.health?.close();
    await this.network.stop();
  }
}

/**
 * `undefined` without TLS. Throws `CONFIG` for files that cannot be used, and for an address that others may
 * reach without TLS, unless the operator wants that.
 */
export function loadTls(options: EntranceOptions): LoadedTls | undefined {
  const { nodeId, listen, tls, isInsecure } = options;
  checkExposure(listen, tls !== undefined, isInsecure);
  if (tls === undefined) return undefined;
  const version = versionOf(tls, nodeId);
  return { policy: readTlsPolicy(options, tls, startupEarlyMs), version };
}

function readTlsPolicy({ nodeId, passphrase }: EntranceOptions, tls: TlsConfig, earlyMs = 0): TlsPolicy {
  return loadTlsPolicy(tls, nodeId, systemClock.wallMs(), passphrase, earlyMs);
}
