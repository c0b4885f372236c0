// A node's listeners: the main network endpoint with its certificates, and an optional second address for
// health checks. Without TLS a node listens only on loopback unless the operator opts out, which the log,
// status and metrics then report.

import { assertDefined } from '../base/assert.js';
import type { EventReporter } from '../base/env.js';
import { startupClockSkewMs } from '../certificates/credentials.js';
import { parseExpiryMs } from '../certificates/x509.js';
import type { HttpRoutes } from '../transport/http.js';
import { HealthListener } from '../transport/health.js';
import { defaultTransportLimits, type TransportLimits } from '../transport/limits.js';
import type { TlsPolicy } from '../transport/tls-policy.js';
import { WebSocketNetwork } from '../transport/websocket-network.js';
import type { NodeWarning } from '../wire/clients/warnings.js';
import { splitAddress } from './config/address.js';
import { loadDenyList, loadTlsPolicy, tlsFilesVersion, type TlsConfig } from './config/tls.js';
import type { NodeEvent } from './events.js';
import { checkInsecureListen, isLoopback, listenWhenResolvable } from './listen-address.js';
import { CertificateReloader } from './tls/cert-reloader.js';
import { ClientExpiries } from './tls/client-expiries.js';
import { systemClock, systemTimers } from './platform.js';
import { toWarnings } from './warnings.js';

export interface ListenerOptions {
  readonly nodeId: string;
  /** host:port. */
  readonly listenAddress: string;
  /** The host:port of a separate health check listener, if any. */
  readonly healthAddress: string | undefined;
  /** A second host:port for the main endpoint, if any. */
  readonly extraListenAddress?: string | undefined;
  readonly tls: TlsConfig | undefined;
  readonly passphrase: string | undefined;
  readonly isInsecure: boolean;
}

export interface ListenerDependencies {
  readonly limits: Partial<TransportLimits>;
  readonly report: EventReporter<NodeEvent>;
  readonly routes: () => HttpRoutes;
  /** Whether access control is on. */
  readonly isAccessEnabled?: () => boolean;
}

/** A TLS policy, and the version of its files taken before they were read. */
export interface LoadedTls {
  readonly policy: TlsPolicy;
  readonly filesVersion: string;
}

/** The paths that the health check listener serves without a certificate. */
const healthPathPattern = /^\/(?:livez|readyz|health)(?:\/|$)/;

export class Listeners {
  readonly network: WebSocketNetwork;
  readonly certificates: CertificateReloader | undefined;
  readonly clientExpiries: ClientExpiries | undefined;
  private readonly options: ListenerOptions;
  private readonly dependencies: ListenerDependencies;
  /** The non-loopback listen address, if there is one and clients need no certificate to connect to it. */
  private readonly exposedAddress: string | undefined;
  private healthListener: HealthListener | undefined;

  /** `loaded` is the result of `loadTls` for these options. */
  constructor(options: ListenerOptions, loaded: LoadedTls | undefined, dependencies: ListenerDependencies) {
    const { listenAddress, tls } = options;
    const { limits, report, routes } = dependencies;
    this.options = options;
    this.dependencies = dependencies;
    const exposed = [listenAddress, options.extraListenAddress ?? listenAddress].find(
      (address) => !isLoopback(address),
    );
    this.exposedAddress = tls?.clients === 'required' ? undefined : exposed;
    this.network = new WebSocketNetwork({
      ...splitAddress(listenAddress),
      report,
      routes,
      limits,
      tls: loaded?.policy,
      trackClientCertificate: (user, leaf) =>
        assertDefined(this.clientExpiries, 'the client expiries').track({
          user,
          validFromMs: Date.parse(leaf.validFrom),
          expiresAtMs: parseExpiryMs(leaf),
        }),
    });
    if (loaded === undefined || tls === undefined) return;
    const parameters = {
      clock: systemClock,
      timers: systemTimers,
      report,
      load: () => readTlsPolicy(options, tls),
      loadDenyList: () => loadDenyList(tls, options.nodeId),
      filesVersion: () => tlsFilesVersion(tls, options.nodeId),
      applyPolicy: (renewed: TlsPolicy) => this.network.applyTlsPolicy(renewed),
    };
    this.certificates = new CertificateReloader(parameters, loaded.policy, loaded.filesVersion);
    this.clientExpiries = new ClientExpiries(parameters);
  }

  /** The address is not loopback, and neither certificates nor access control authenticate clients. */
  get isExposed(): boolean {
    return this.exposedAddress !== undefined && this.dependencies.isAccessEnabled?.() !== true;
  }

  /** Warnings for the status. */
  get warnings(): NodeWarning[] {
    const own = toWarnings('certificate', this.certificates?.warnings);
    if (!this.isExposed) return own;
    const message = `client authentication is off: anyone who can reach ${this.exposedAddress} has full access`;
    return [...own, { kind: 'noAuthentication', message }];
  }

  /** Rejects with `CONFIG`, naming the address and the remedy, if an address cannot be bound. */
  async listen(): Promise<void> {
    const { listenAddress, extraListenAddress, healthAddress } = this.options;
    const { report, limits, routes } = this.dependencies;
    await listenWhenResolvable(() => this.network.listen(), listenAddress, report);
    if (extraListenAddress !== undefined) {
      const { host, port } = splitAddress(extraListenAddress);
      await listenWhenResolvable(() => this.network.addListenAddress(host, port), extraListenAddress, report);
    }
    if (this.exposedAddress !== undefined) report({ kind: 'listensInTheOpen', listen: this.exposedAddress });
    if (healthAddress === undefined) return;
    const pages = Object.fromEntries(Object.entries(routes()).filter(([path]) => healthPathPattern.test(path)));
    this.healthListener = await HealthListener.open({
      ...splitAddress(healthAddress),
      routes: pages,
      limits: { ...defaultTransportLimits, ...limits },
      report,
    });
  }

  async close(): Promise<void> {
    this.certificates?.stop();
    this.clientExpiries?.stop();
    await this.healthListener?.close();
    await this.network.stop();
  }
}

/**
 * Returns `undefined` without TLS. Throws `CONFIG` for unusable files, and for a non-loopback address without
 * TLS unless `isInsecure` is set.
 */
export function loadTls(options: ListenerOptions): LoadedTls | undefined {
  const { nodeId, listenAddress, tls, isInsecure } = options;
  checkInsecureListen(listenAddress, tls !== undefined, isInsecure);
  if (options.extraListenAddress !== undefined)
    checkInsecureListen(options.extraListenAddress, tls !== undefined, isInsecure);
  if (tls === undefined) return undefined;
  const filesVersion = tlsFilesVersion(tls, nodeId);
  return { policy: readTlsPolicy(options, tls, startupClockSkewMs), filesVersion };
}

function readTlsPolicy({ nodeId, passphrase }: ListenerOptions, tls: TlsConfig, earlyMs = 0): TlsPolicy {
  return loadTlsPolicy(tls, nodeId, systemClock.wallMs(), passphrase, earlyMs);
}
