// Says which value a write has replaced, or was about to, at the moment of each line of a story.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { hasChangedState, type RecordedRequest, type RunEvent } from '../run/events.js';

export type ValuesByKey = ReadonlyMap<ByteString, Uint8Array | undefined>;

interface Version {
  /** `undefined` if the key is gone, or its value is not known. */
  readonly value: Uint8Array | undefined;
  readonly recorded: RecordedRequest;
  /** The write was applied between these times, if at all. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly mayExpire: boolean;
}

/** A key with a lease may vanish unseen after this long. */
const ttlMsMin = 1_000;

/** It leaves out a value that is not certain, as while another write of the key has no response. */
export class ReplacedValues {
  private readonly versionsByKey = new Map<ByteString, Version[]>();
  private readonly rangeDeletes: (Version & { readonly start: ByteString })[] = [];
  private readonly spans = new Map<RecordedRequest, Pick<Version, 'fromMs' | 'toMs'>>();

  constructor(events: readonly RunEvent[]) {
    for (const event of events) {
      const unanswered = event.type === 'fault' && event.recorded?.result === undefined ? event.recorded : undefined;
      const wasSent =
        event.type === 'fault' && (event.fault.kind === 'noResponse' || event.fault.variant === 'ownWatch');
      if (unanswered !== undefined && wasSent) this.add(unanswered, { fromMs: event.atMs, toMs: Infinity }, true);
      if (event.type !== 'result' || event.recorded.role !== 'write') continue;
      const { recorded, atMs: toMs } = event;
      const { result, fault, sentAtMs, endedAtMs = sentAtMs } = recorded;
      const wasHeldBack = fault?.variant === undefined && (fault?.kind === 'freeze' || fault?.kind === 'cutOff');
      const span = { fromMs: wasHeldBack ? toMs : toMs - (endedAtMs - sentAtMs), toMs };
      this.spans.set(recorded, span);
      const isUnknown = result instanceof KvorumError && result.outcome === 'unknown';
      if (isUnknown || hasChangedState(recorded)) this.add(recorded, span, isUnknown);
    }
  }

  /** `isResult` is false for the line of a fault that precedes the request. */
  find(recorded: RecordedRequest, atMs: number, isResult: boolean): ValuesByKey {
    const fromMs = isResult ? (this.spans.get(recorded)?.fromMs ?? atMs) : atMs;
    return new Map(
      recorded.steps.map(({ key }) => {
        const versions = [
          ...(this.versionsByKey.get(key) ?? []),
          ...this.rangeDeletes.filter(({ start }) => key.startsWith(start)),
        ];
        const earlier = versions.filter((other) => other.recorded !== recorded && other.fromMs < atMs);
        const [last, previous] = earlier.sort((a, b) => b.toMs - a.toMs);
        const isLast =
          last !== undefined && last.toMs <= fromMs + 0.001 && (previous?.toMs ?? 0) <= last.fromMs + 0.001;
        return [key, isLast && !(last.mayExpire && atMs - last.fromMs >= ttlMsMin) ? last.value : undefined];
      }),
    );
  }

  private add(recorded: RecordedRequest, span: Pick<Version, 'fromMs' | 'toMs'>, isUnknown: boolean): void {
    for (const { verb, key, value, leaseId } of recorded.steps) {
      const version = {
        ...span,
        recorded,
        value: verb === 'put' && !isUnknown ? value : undefined,
        mayExpire: Boolean(leaseId),
      };
      if (verb === 'delete from') this.rangeDeletes.push({ ...version, start: key });
      else this.versionsByKey.getOrInsert(key, []).push(version);
    }
  }
}
