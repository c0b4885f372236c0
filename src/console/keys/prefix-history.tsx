// The history screen: slides a prefix back to an earlier revision, shows what has changed since, and restores it.

import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { asApiError, getJson } from '../data/api.js';
import { parseEntry, type Entry } from '../data/entries.js';
import { useLoad } from '../data/load.js';
import { linkTo, route, setParameters } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { showKey, toBytesField, type Bytes } from '../text/bytes.js';
import { jsonCall } from '../text/curl.js';
import { formatCount, plural } from '../text/format.js';
import { readablePart, type Span } from '../text/spans.js';
import { proposeAction, showToast } from '../ui/action.js';
import { Badge, Card, Empty, Heading, Notice, LoadResultView, WriteButton } from '../ui/parts.js';
import { DiffView } from '../ui/values.js';
import { Grants, PrefixField } from './screen.js';

interface RevisionRange {
  readonly current: number;
  readonly oldest: number;
  readonly at?: number;
}

interface Difference {
  readonly key: Bytes;
  readonly past: Entry | undefined;
  readonly now: Entry | undefined;
}

interface Comparison {
  readonly revision: number;
  readonly differences: readonly Difference[];
  /** The last key that was compared, if the range has more. */
  readonly lastKey: Bytes | undefined;
}

const keysMax = 1_000;
const shownDifferencesMax = 50;
const sliderDebounceMs = 120;

async function compareWithRevision(span: Span, revision: number, stop: AbortSignal): Promise<Comparison> {
  const read = async (at: number | undefined): Promise<{ entries: Map<Bytes, Entry>; last: Bytes | undefined }> => {
    if (at === 0) return { entries: new Map(), last: undefined };
    const query = { ...span, revision: at, limit: keysMax };
    const page = await getJson<{ entries: object[]; next: string | null }>('/v1/range', query, stop);
    const entries = page.entries.map(parseEntry);
    const last = page.next === null ? undefined : entries.at(-1)?.key;
    return { entries: new Map(entries.map((entry) => [entry.key, entry])), last };
  };
  const [past, now] = await Promise.all([read(revision), read(undefined)]);
  // `undefined` sorts last.
  const [lastKey] = [past.last, now.last].sort();
  const differences = [...new Set([...past.entries.keys(), ...now.entries.keys()])]
    .filter((key) => lastKey === undefined || key <= lastKey)
    .sort()
    .map((key) => ({ key, past: past.entries.get(key), now: now.entries.get(key) }))
    .filter((one) => one.past?.value !== one.now?.value);
  return { revision, differences, lastKey };
}

export function HistoryScreen(): VNode {
  const { prefix = '', near, revision = '' } = route.value.parameters;
  const readable = currentUser.value?.readable ?? [];
  const span = readablePart(prefix, readable, near);
  const revisions = useLoad((stop) => getJson<RevisionRange>('/v1/revisions', {}, stop), [], { everyMs: 2_000 });
  const chosen = /^\d+$/.test(revision) ? Number(revision) : undefined;
  return (
    <>
      <Heading title="History" about="Compare a prefix with an earlier revision, and restore it." />
      <section class="card" aria-label="Point in time">
        <PrefixField label="Prefix" prefix={prefix} />
        {readable.length > 0 && <Grants readable={readable} span={span} />}
        <LoadResultView of={revisions}>{(range) => <Slider range={range} chosen={chosen} />}</LoadResultView>
      </section>
      {chosen === undefined || currentUser.value === undefined ? (
        <Empty title="Move the slider back">The keys that have changed since that revision appear here.</Empty>
      ) : (
        <Changes key={JSON.stringify(span)} span={span} revision={chosen} />
      )}
    </>
  );
}

function Slider({ range, chosen }: { readonly range: RevisionRange; readonly chosen: number | undefined }): VNode {
  const [dragged, setDragged] = useState<number | undefined>(undefined);
  useEffect(() => {
    if (dragged === undefined) return undefined;
    const timer = setTimeout(() => {
      setParameters({ revision: dragged }, 'replace');
      setDragged(undefined);
    }, sliderDebounceMs);
    return () => clearTimeout(timer);
  }, [dragged]);
  const goToTime = (text: string): void => {
    const timeMs = new Date(text).getTime();
    if (!(timeMs >= 0)) return;
    getJson<RevisionRange>('/v1/revisions', { timeMs }).then(
      ({ at }) => setParameters({ revision: at }),
      (error) => showToast(`Cannot go to that time: ${asApiError(error).message}`),
    );
  };
  const value = dragged ?? chosen ?? range.current;
  return (
    <div class="slider">
      <label>
        <span>
          Revision <strong>{formatCount(value)}</strong> of {formatCount(range.current)}
        </span>
        <input
          type="range"
          min={range.oldest}
          max={range.current}
          value={value}
          onInput={(event) => setDragged(event.currentTarget.valueAsNumber)}
        />
      </label>
      <label>
        Or a time
        <input type="datetime-local" step={1} onChange={(event) => goToTime(event.currentTarget.value)} />
      </label>
    </div>
  );
}

function Changes({ span, revision }: { readonly span: Span; readonly revision: number }): VNode {
  const comparison = useLoad((stop) => compareWithRevision(span, revision, stop), [revision], { keepsPrevious: true });
  return <LoadResultView of={comparison}>{(data) => <Differences {...data} />}</LoadResultView>;
}

function Differences({ revision, differences, lastKey }: Comparison): VNode {
  const title = `${plural(differences.length, 'key')} changed since revision ${formatCount(revision)}`;
  const canRestoreAll = differences.length > 0 && lastKey === undefined;
  const restoreAll = (
    <WriteButton kind="primary" onClick={() => proposeRestore(differences, revision)}>
      Restore all
    </WriteButton>
  );
  return (
    <Card title={title} tools={canRestoreAll && restoreAll}>
      {lastKey !== undefined && (
        <Notice tone="warn">
          Only the keys up to <code>{showKey(lastKey)}</code> were compared. Use a longer prefix to see the others.
        </Notice>
      )}
      {differences.slice(0, shownDifferencesMax).map((one) => (
        <article key={one.key} class="version" aria-label={showKey(one.key)}>
          <div class="row">
            <a class="key" href={linkTo('keys', { key: one.key, tab: 'History' })}>
              {showKey(one.key)}
            </a>
            <Badge tone={!one.past ? 'good' : !one.now ? 'bad' : 'warn'}>
              {!one.past ? 'created' : !one.now ? 'deleted' : 'changed'}
            </Badge>
            <WriteButton onClick={() => proposeRestore([one], revision)}>Restore</WriteButton>
          </div>
          <DiffView before={one.past?.value} after={one.now?.value} />
        </article>
      ))}
      {differences.length > shownDifferencesMax && (
        <p class="muted">And {plural(differences.length - shownDifferencesMax, 'more key')}.</p>
      )}
    </Card>
  );
}

/** One transaction, which fails if any of the keys has changed since it was compared. */
function proposeRestore(differences: readonly Difference[], revision: number): void {
  const conditions = differences.map(({ key, now }) => ({
    ...toBytesField('key', key),
    ...(now === undefined ? { exists: false } : { modRevision: now.modRevision }),
  }));
  const success = differences.map(({ key, past, now }) =>
    past === undefined
      ? toBytesField('delete', key)
      : { ...toBytesField('put', key), ...toBytesField('value', past.value), lease: now?.leaseId || undefined },
  );
  const deleted = differences.filter(({ past }) => past === undefined).length;
  const leased = differences.filter(({ past, now }) => past?.leaseId && now === undefined).length;
  proposeAction({
    title: `Restore to revision ${formatCount(revision)}`,
    details: (
      <p>
        This writes {plural(differences.length - deleted, 'key')} and deletes {formatCount(deleted)} in one transaction,
        unless one of them changes first.
        {leased > 0 && ` It brings back ${plural(leased, 'leased key')} without a lease, so they will not expire.`}
      </p>
    ),
    call: jsonCall('POST', '/v1/txn', { compare: conditions, success }),
    confirmLabel: 'Restore',
    successMessage: `Restored ${plural(differences.length, 'key')}.`,
    isDangerous: deleted > 0,
  });
}
