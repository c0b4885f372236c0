// `Temporal.Now` in virtual time, on the versions of Node that have it.

import type { Host } from './host.js';
import type { Replacement } from './types.js';

const plainForms = ['PlainDateTime', 'PlainDate', 'PlainTime'] as const;

type ZonedDateTime = Record<`to${(typeof plainForms)[number]}`, () => unknown>;

interface Instant {
  toZonedDateTimeISO(timeZone: unknown): ZonedDateTime;
}

interface TemporalApi {
  readonly Now: object;
  readonly Instant: { fromEpochMilliseconds(timeMs: number): Instant };
}

export function temporalReplacements(): Replacement[] {
  const temporal = Reflect.get(globalThis, 'Temporal') as TemporalApi | undefined;
  if (temporal === undefined) return [];
  const owner = temporal.Now;
  const instant = (host: Host): Instant => temporal.Instant.fromEpochMilliseconds(host.readClock().wallMs());
  const zoned = (
    host: Host,
    [timeZone = new Intl.DateTimeFormat().resolvedOptions().timeZone]: [unknown?],
  ): ZonedDateTime => instant(host).toZonedDateTimeISO(timeZone);
  return [
    { owner, name: 'instant', call: instant },
    { owner, name: 'zonedDateTimeISO', call: zoned },
    ...plainForms.map((form) => ({
      owner,
      name: `p${form.slice(1)}ISO`,
      call: (host: Host, parameters: [unknown?]) => zoned(host, parameters)[`to${form}`](),
    })),
  ];
}
