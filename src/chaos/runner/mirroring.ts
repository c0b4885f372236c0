// Mirrors the cluster of a chaos run to a second cluster, as `kvorum mirror` does. It restarts the copy when
// the mirror cannot resume, and switches over at the end. The clusters must be compared at the same revision,
// because leases keep expiring after the run.

import { randomUUID } from 'node:crypto';
import { abortableSleep } from '../clock.js';
import { toTlsProvider, type MirrorResult, type MirrorControl } from '../control.js';
import { connect, KvorumError, type Entry, type KvorumClient, type TlsOptions } from '../../client/index.js';
import { findFreePorts, LocalCluster } from '../../local/local-cluster.js';
import { isPermanentKey } from '../../mirror/mirrored-keys.js';
import { Mirror } from '../../mirror/mirror.js';
import { recordKey } from '../../mirror/record.js';
import { systemEnv } from '../../mirror/outages.js';

export interface MirrorRunnerOptions {
  /** The directory of the single-node target cluster. */
  readonly directory: string;
  /** The source nodes' own addresses, not those of their proxies. */
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  /** The prefix of the mirrored keys. */
  readonly prefix: string;
}

/** Delay before restarting a mirror that has failed. */
const retryMs = 200;
/** Timeout of the switch-over. Little is left to copy once writes have stopped. */
const switchOverTimeoutMs = 60_000;
/** How long to wait for the mirror to start. After that it keeps trying while the run proceeds. */
const startTimeoutMs = 60_000;

/** The resources of a started mirror. */
interface MirrorResources {
  readonly cluster: LocalCluster;
  readonly source: KvorumClient;
  readonly target: KvorumClient;
}

export class MirrorRunner implements MirrorControl {
  private readonly options: MirrorRunnerOptions;
  private readonly abortController = new AbortController();
  private resources: MirrorResources | undefined;
  private mirrorPromise: Promise<unknown> = Promise.resolve();
  private mustOverwriteTarget = false;
  private fullCopyCount = 0;
  /** The reason to report if the switch-over does not complete. */
  private failureReason = 'the mirror did not catch up before the timeout';

  constructor(options: MirrorRunnerOptions) {
    this.options = options;
  }

  /** Call after the source nodes are listening, so that their ports cannot be chosen for the target. */
  async start(signal: AbortSignal): Promise<void> {
    const { directory, endpoints, tls } = this.options;
    const cluster = new LocalCluster({
      directory,
      ports: await findFreePorts(1),
      onExit: (_nodeId, { wasExpected, lastLogLines }) => {
        if (!wasExpected)
          this.failureReason = `the mirror's target node exited unexpectedly: ${lastLogLines.at(-1) ?? ''}`;
      },
    });
    cluster.startAll();
    this.resources = {
      cluster,
      source: await connect({
        endpoints: [...endpoints],
        tls: toTlsProvider(tls),
        endpointsOnly: true,
        lazy: true,
      }),
      target: await connect({ endpoints: cluster.endpoints, lazy: true }),
    };
    this.mirrorPromise = this.runMirror(this.resources, false, this.abortController.signal);
    await waitForFirstMirroredWrite(this.resources.target, signal);
  }

  async finish(signal: AbortSignal): Promise<MirrorResult | undefined> {
    const { resources } = this;
    if (resources === undefined) return undefined;
    this.abortController.abort();
    await this.mirrorPromise;
    const within = AbortSignal.any([signal, AbortSignal.timeout(switchOverTimeoutMs)]);
    try {
      const revision = await this.runMirror(resources, true, within);
      if (revision !== undefined) return await this.compareWithSource(resources, revision, within);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.failureReason = error.message;
    }
    const { fullCopyCount, failureReason } = this;
    return signal.aborted ? undefined : { keyCount: 0, differingKeys: [], fullCopyCount, failure: failureReason };
  }

  async stop(): Promise<void> {
    this.abortController.abort();
    await this.mirrorPromise;
    await this.resources?.source.close();
    await this.resources?.target.close();
    await this.resources?.cluster.stopAll();
  }

  /** Compares the target with the source at the switch-over revision. */
  private async compareWithSource(
    { source, target }: MirrorResources,
    revision: number,
    signal: AbortSignal,
  ): Promise<MirrorResult> {
    const { prefix } = this.options;
    const wanted = toTextMap(await source.range({ prefix, revision, signal }).all());
    const found = toTextMap(await target.range({ prefix, signal }).all());
    const keys = new Set([...wanted.keys(), ...found.keys()]);
    const differingKeys = [...keys].filter((key) => wanted.get(key) !== found.get(key));
    return { keyCount: wanted.size, differingKeys, fullCopyCount: this.fullCopyCount };
  }

  /** Runs the mirror and returns the switch-over revision, or `undefined` if aborted. */
  private async runMirror(
    { source, target }: MirrorResources,
    switchOver: boolean,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const range = { prefix: this.options.prefix };
    while (!signal.aborted) {
      const [overwrite, writer] = [this.mustOverwriteTarget, randomUUID()];
      this.mustOverwriteTarget = false;
      const mirror = new Mirror({
        source,
        target,
        range,
        overwrite,
        switchOver,
        // The workload has ended.
        quietMs: 0,
        writer,
        signal,
        env: systemEnv,
      });
      try {
        await mirror.run();
        return mirror.progress()?.revision;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (!signal.aborted) this.failureReason = error.message;
        // The source compacted the needed history or was restored from a backup: do what --overwrite does.
        if (error.code === 'COMPACTED' || error.code === 'IDENTITY') {
          this.mustOverwriteTarget = true;
          this.fullCopyCount++;
        }
      }
      await abortableSleep(retryMs, signal);
    }
    return undefined;
  }
}

function toTextMap(entries: readonly Entry[]): Map<string, string> {
  return new Map(entries.filter(isPermanentKey).map((entry) => [entry.keyText, entry.text()]));
}

/**
 * Waits for the mirror's first write. Without this wait, the mirror could start after the first faults, or
 * even after a restore.
 */
async function waitForFirstMirroredWrite(target: KvorumClient, signal: AbortSignal): Promise<void> {
  const endMs = performance.now() + startTimeoutMs;
  while (!signal.aborted && performance.now() < endMs) {
    try {
      if ((await target.get(recordKey, { signal })) !== undefined) return;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
    }
    await abortableSleep(retryMs, signal);
  }
}
