// Another cluster that follows the one of a chaos run as `kvorum mirror` does, begun anew where that says
// that it cannot go on by itself, and switched over to in the end. Must never take the two for equal at
// different revisions: leases of the run end after it.

import { randomUUID } from 'node:crypto';
import { pause } from '../../chaos/clock.js';
import type { Mirrored, MirrorControl } from '../../chaos/control.js';
import { readAgain } from '../../chaos/credentials.js';
import { connect, KvorumError, type Entry, type KvorumClient, type TlsOptions } from '../../client/index.js';
import { freePorts, LocalCluster } from '../local-cluster.js';
import { isMirrored } from '../mirror/copy.js';
import { Mirror } from '../mirror/mirror.js';
import { recordKey } from '../mirror/record.js';
import { systemEnv } from '../mirror/system-env.js';

export interface MirroringOptions {
  /** Of the one node that follows. */
  readonly directory: string;
  /** Whom it follows: host:port of the nodes themselves. */
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  /** Of the keys that it follows. */
  readonly prefix: string;
}

/** Before a mirror that has ended is started again. */
const againMs = 200;
/** What is left to copy when nobody writes any more is little. */
const takeOverMsMax = 60_000;
/** One that has not begun by then goes on trying; the run sees in the end whether it has. */
const beginMsMax = 60_000;

/** What it needs once it has begun. */
interface Sides {
  readonly cluster: LocalCluster;
  readonly source: KvorumClient;
  readonly target: KvorumClient;
}

export class Mirroring implements MirrorControl {
  private readonly options: MirroringOptions;
  private readonly ending = new AbortController();
  private sides: Sides | undefined;
  private following: Promise<unknown> = Promise.resolve();
  private isAnew = false;
  private timesAnew = 0;
  /** Why it has not taken over, if it has not. */
  private trouble = 'it did not finish in time';

  constructor(options: MirroringOptions) {
    this.options = options;
  }

  /** Once the nodes that it follows listen: their ports are not free then. */
  async start(signal: AbortSignal): Promise<void> {
    const { directory, endpoints, tls } = this.options;
    const cluster = new LocalCluster({
      directory,
      ports: await freePorts(1),
      onExit: (_nodeId, { expected, lastLines }) => {
        if (!expected) this.trouble = `its node exited unexpectedly: ${lastLines.at(-1) ?? ''}`;
      },
    });
    cluster.startAll();
    this.sides = {
      cluster,
      source: await connect({
        endpoints: [...endpoints],
        tls: readAgain(tls),
        endpointsOnly: true,
        lazy: true,
      }),
      target: await connect({ endpoints: cluster.endpoints, lazy: true }),
    };
    this.following = this.follow(this.sides, false, this.ending.signal);
    await untilBegun(this.sides.target, signal);
  }

  async finish(signal: AbortSignal): Promise<Mirrored | undefined> {
    const { sides } = this;
    if (sides === undefined) return undefined;
    this.ending.abort();
    await this.following;
    const within = AbortSignal.any([signal, AbortSignal.timeout(takeOverMsMax)]);
    try {
      const revision = await this.follow(sides, true, within);
      if (revision !== undefined) return await this.compare(sides, revision, within);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.trouble = error.message;
    }
    const { timesAnew, trouble } = this;
    return signal.aborted ? undefined : { keys: 0, different: [], timesAnew, trouble };
  }

  async stop(): Promise<void> {
    this.ending.abort();
    await this.following;
    await this.sides?.source.close();
    await this.sides?.target.close();
    await this.sides?.cluster.stopAll();
  }

  /** Of the source at the revision of the switch-over. */
  private async compare({ source, target }: Sides, revision: number, signal: AbortSignal): Promise<Mirrored> {
    const { prefix } = this.options;
    const wanted = textsOf(await source.range({ prefix, revision, signal }).all());
    const found = textsOf(await target.range({ prefix, signal }).all());
    const keys = new Set([...wanted.keys(), ...found.keys()]);
    const different = [...keys].filter((key) => wanted.get(key) !== found.get(key));
    return { keys: wanted.size, different, timesAnew: this.timesAnew };
  }

  /** The revision of the switch-over; `undefined`: the signal has aborted. */
  private async follow(
    { source, target }: Sides,
    switchOver: boolean,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const range = { prefix: this.options.prefix };
    while (!signal.aborted) {
      const [overwrite, writer] = [this.isAnew, randomUUID()];
      this.isAnew = false;
      const mirror = new Mirror({
        ...{ source, target, range, overwrite, switchOver, writer, signal },
        env: systemEnv,
      });
      try {
        await mirror.run();
        return mirror.progress()?.revision;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (!signal.aborted) this.trouble = error.message;
        // History is gone, or the source began again with a backup: the error advises --overwrite.
        if (error.code === 'COMPACTED' || error.code === 'IDENTITY') {
          this.isAnew = true;
          this.timesAnew++;
        }
      }
      await pause(againMs, signal);
    }
    return undefined;
  }
}

function textsOf(entries: readonly Entry[]): Map<string, string> {
  return new Map(entries.filter(isMirrored).map((entry) => [entry.keyText, entry.text()]));
}

/** A mirror whose node is still starting would miss the first faults, and perhaps the whole first cluster. */
async function untilBegun(target: KvorumClient, signal: AbortSignal): Promise<void> {
  const endMs = performance.now() + beginMsMax;
  while (!signal.aborted && performance.now() < endMs) {
    try {
      if ((await target.get(recordKey, { signal })) !== undefined) return;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
    }
    await pause(againMs, signal);
  }
}
