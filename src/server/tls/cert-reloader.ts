// Reloads the certificates of a running node when a file changes or on request, and warns before they expire.
// Unusable files change nothing and are retried, since a certificate may just not be valid yet. New entries
// of the deny list take effect even if the other files are unusable.

import type { X509Certificate } from 'node:crypto';
import type { Clock, Millis, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { certificateFingerprint } from '../../certificates/verify.js';
import { parseExpiryMs, formatDistinguishedName } from '../../certificates/x509.js';
import type { TlsPolicy } from '../../transport/tls-policy.js';
import type { NodeEvent } from '../events.js';

export interface CertificateReloaderOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<NodeEvent>;
  /** Throws for files that cannot be used. */
  readonly load: () => TlsPolicy;
  /** Loads only the deny list. Throws if it is unusable. */
  readonly loadDenyList: () => ReadonlySet<string>;
  /** A string that changes whenever a file changes. */
  readonly filesVersion: () => string;
  readonly applyPolicy: (policy: TlsPolicy) => void;
}

/** The polling interval for file changes. */
const pollIntervalMs: Millis = 5_000;
const dayMs: Millis = 86_400_000;
/** The log warns this many days before expiry. */
const expiryWarningDays = [30, 7, 1] as const;

export class CertificateReloader {
  private readonly options: CertificateReloaderOptions;
  /** The policy in use. */
  private policy: TlsPolicy;
  private filesVersion: string;
  /** The last threshold of `expiryWarningDays` that was logged, by certificate fingerprint. */
  private readonly lastWarningDays = new Map<string, number>();
  /** Why the current files are unusable, if they are. */
  private loadError: string | undefined;
  private timer: TimerHandle;

  /** `policy` is the loaded policy in use, and `version` that of its files before they were read. */
  constructor(options: CertificateReloaderOptions, policy: TlsPolicy, version: string) {
    this.options = options;
    this.policy = policy;
    this.filesVersion = version;
    this.poll();
  }

  /** Time until the node's certificate expires; negative once it has. */
  get remainingValidityMs(): Millis {
    return (this.policy.credentials.expiresAtMs ?? Infinity) - this.options.clock.wallMs();
  }

  /**
   * The trusted CAs and the intermediates of the node's chain, by SHA-256 fingerprint, with the time until
   * each expires.
   */
  get caExpiries(): { readonly label: string; readonly leftMs: Millis }[] {
    const { cas: authorities, chain } = this.policy.credentials;
    const all = [...authorities, ...(chain?.path.slice(1) ?? [])];
    const distinct = new Map(all.map((one) => [certificateFingerprint(one), this.msUntilExpiry(one)]));
    return [...distinct].map(([label, leftMs]) => ({ label, leftMs }));
  }

  /** Warnings for the status; empty if there are none. */
  get warnings(): string {
    const expiry = this.expiryWarning;
    if (this.loadError === undefined) return expiry;
    return `certificate reload failed; the previous certificates are in use: ${this.loadError}${expiry === '' ? '' : `; ${expiry}`}`;
  }

  /** Reads the files again, whether they have changed or not. */
  reloadAndReport(): void {
    this.filesVersion = this.options.filesVersion();
    const fault = this.reload();
    if (fault !== undefined) this.options.report({ kind: 'certificatesRefused', error: fault });
  }

  /** Returns why the files cannot be used, if so. */
  private reload(): string | undefined {
    const { load, applyPolicy, report } = this.options;
    try {
      const policy = load();
      applyPolicy(policy);
      this.policy = policy;
      this.loadError = undefined;
      this.lastWarningDays.clear();
      report({ kind: 'certificatesRead', daysLeft: Math.floor(this.remainingValidityMs / dayMs) });
    } catch (error) {
      this.loadError = (error as Error).message;
      this.applyDenyList();
    }
    return this.loadError;
  }

  /**
   * Applies new deny list entries when the other files are unusable, for example after the certificate has
   * expired. Entries are removed only by a successful reload.
   */
  private applyDenyList(): void {
    const { credentials, rules, clients } = this.policy;
    let denyList: ReadonlySet<string>;
    try {
      denyList = new Set([...rules.denyList, ...this.options.loadDenyList()]);
    } catch {
      // The failed reload has already been reported.
      return;
    }
    if (denyList.size === rules.denyList.size) return;
    this.policy = { credentials, rules: { ...rules, denyList }, clients };
    this.options.applyPolicy(this.policy);
  }

  stop(): void {
    this.options.timers.clear(this.timer);
  }

  private msUntilExpiry(certificate: X509Certificate): Millis {
    return parseExpiryMs(certificate) - this.options.clock.wallMs();
  }

  /**
   * The certificates whose expiry would stop new connections, earliest expiry first. These are the node's own
   * chain and any other trusted CA that expires soon, since it may have signed client certificates. Such a CA
   * is omitted once it has expired or has a successor with the same subject, because CA bundles often keep
   * old CAs.
   */
  private get expiringCertificates(): X509Certificate[] {
    const { cas: authorities, chain } = this.policy.credentials;
    const isReplaced = (one: X509Certificate): boolean =>
      authorities.some((other) => other.subject === one.subject && parseExpiryMs(other) > parseExpiryMs(one));
    const isDue = (one: X509Certificate): boolean => this.msUntilExpiry(one) <= expiryWarningDays[0] * dayMs;
    const others = authorities.filter((one) => isDue(one) && this.msUntilExpiry(one) >= 0 && !isReplaced(one));
    return [...new Set([...(chain?.path ?? []), ...others])].sort((a, b) => parseExpiryMs(a) - parseExpiryMs(b));
  }

  private get expiryWarning(): string {
    const [first] = this.expiringCertificates;
    const days = first === undefined ? Infinity : this.msUntilExpiry(first) / dayMs;
    if (first === undefined || days > expiryWarningDays[1]) return '';
    if (first !== this.policy.credentials.certificate) {
      const when = days < 0 ? 'has expired' : `expires in ${days.toFixed(1)} days`;
      return `the CA certificate ${formatDistinguishedName(first.subject)} ${when}`;
    }
    if (days < 0) return 'the certificate of this node has expired: run kvorum cert renew';
    return `the certificate of this node expires in ${days.toFixed(1)} days`;
  }

  private warnOfExpiry(certificate: X509Certificate): void {
    const leftMs = this.msUntilExpiry(certificate);
    const fingerprint = certificateFingerprint(certificate);
    const due = expiryWarningDays.findLast((days) => leftMs <= days * dayMs);
    if (due === undefined || due >= (this.lastWarningDays.get(fingerprint) ?? Infinity)) return;
    this.lastWarningDays.set(fingerprint, due);
    const isOwn = certificate === this.policy.credentials.certificate;
    const which = isOwn ? {} : { authority: formatDistinguishedName(certificate.subject), fingerprint };
    this.options.report({ kind: 'certificateEnds', daysLeft: Math.floor(leftMs / dayMs), ...which });
  }

  private poll(): void {
    if (this.options.filesVersion() !== this.filesVersion) this.reloadAndReport();
    else if (this.loadError !== undefined) this.reload();
    for (const certificate of this.expiringCertificates) this.warnOfExpiry(certificate);
    this.timer = this.options.timers.set(pollIntervalMs, () => this.poll());
  }
}
