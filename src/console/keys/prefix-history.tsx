// The history screen: slides a prefix back to an earlier revision, shows what has changed since, and restores it.

import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isIndexStatus } from '../../base/index-registration.js';
import { asApiError, getJson } from '../data/api.js';
import { parseEntry, type Entry } from '../data/entries.js';
import { useLoad } from '../data/load.js';
import { linkTo, route, setParameters } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { formatKey, type ByteString } from '../text/bytes.js';
import { formatCount, pluralize } from '../text/format.js';
import { findReadableSpan, type Span } from '../text/spans.js';
import { showToast } from '../ui/action.js';
import { Badge, Card, EmptyState, Heading, Notice, LoadResultView, WriteButton } from '../ui/parts.js';
import { DiffView } from '../ui/values.js';
import { GrantSelector, PrefixField } from './screen.js';
import { confirmWrites } from './indexed-writes.js';
import { planRestores, type Difference } from './restored-versions.js';

interface RevisionRange {
  readonly current: number;
  readonly oldest: number;
  readonly at?: number;
}

interface Comparison {
  readonly revision: number;
  readonly differences: readonly Difference[];
  /** The last key that was compared, if the range has more. */
  readonly lastComparedKey: ByteString | undefined;
}

const keysMax = 1_000;
const shownDifferencesMax = 50;
const sliderDebounceMs = 120;

async function compareWithRevision(span: Span, revision: number, stop: AbortSignal): Promise<Comparison> {
  const read = async (
    at: number | undefined,
  ): Promise<{ entries: Map<ByteString, Entry>; last: ByteString | undefined }> => {
    if (at === 0) return { entries: new Map(), last: undefined };
    const query = { ...span, revision: at, limit: keysMax };
    const page = await getJson<{ entries: object[]; next: string | null }>('/v1/range', query, stop);
    const entries = page.entries.map(parseEntry);
    const last = page.next === null ? undefined : entries.at(-1)?.key;
    return { entries: new Map(entries.map((entry) => [entry.key, entry])), last };
  };
  const [past, now] = await Promise.all([read(revision), read(undefined)]);
  // `undefined` sorts last.
  const [lastComparedKey] = [past.last, now.last].sort();
  const differences = [...new Set([...past.entries.keys(), ...now.entries.keys()])]
    .filter((key) => lastComparedKey === undefined || key <= lastComparedKey)
    .sort()
    .map((key) => ({ key, pastEntry: past.entries.get(key), currentEntry: now.entries.get(key) }))
    .filter((one) => one.pastEntry?.value !== one.currentEntry?.value);
  return { revision, differences, lastComparedKey };
}

export function HistoryScreen(): VNode {
  const { prefix = '', near, revision = '' } = route.value.parameters;
  const readable = currentUser.value?.readable ?? [];
  const span = findReadableSpan(prefix, readable, near);
  const revisions = useLoad((stop) => getJson<RevisionRange>('/v1/revisions', {}, stop), [], { pollIntervalMs: 2_000 });
  const chosen = /^\d+$/.test(revision) ? Number(revision) : undefined;
  return (
    <>
      <Heading title="History" description="Compare a prefix with an earlier revision, and restore it." />
      <section class="card" aria-label="Point in time">
        <PrefixField label="Prefix" prefix={prefix} />
        {readable.length > 0 && <GrantSelector readable={readable} span={span} />}
        <LoadResultView result={revisions}>
          {(range) => <RevisionSlider range={range} selectedRevision={chosen} />}
        </LoadResultView>
      </section>
      {chosen === undefined || currentUser.value === undefined ? (
        <EmptyState title="Move the slider back">
          The keys that have changed since that revision appear here.
        </EmptyState>
      ) : (
        <ChangesSinceRevision key={JSON.stringify(span)} span={span} revision={chosen} />
      )}
    </>
  );
}

function RevisionSlider({
  range,
  selectedRevision,
}: {
  readonly range: RevisionRange;
  readonly selectedRevision: number | undefined;
}): VNode {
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
  const value = dragged ?? selectedRevision ?? range.current;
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

function ChangesSinceRevision({ span, revision }: { readonly span: Span; readonly revision: number }): VNode {
  const comparison = useLoad((stop) => compareWithRevision(span, revision, stop), [revision], { keepsPrevious: true });
  return <LoadResultView result={comparison}>{(data) => <Differences {...data} />}</LoadResultView>;
}

function Differences({ revision, differences, lastComparedKey }: Comparison): VNode {
  const title = `${pluralize(differences.length, 'key')} changed since revision ${formatCount(revision)}`;
  const canRestoreAll = differences.length > 0 && lastComparedKey === undefined;
  const restore = (some: readonly Difference[]): void =>
    void confirmRestore(some, revision).catch((error) =>
      showToast(`Cannot read the TTLs: ${asApiError(error).message}`),
    );
  const restoreAll = (
    <WriteButton kind="primary" onClick={() => restore(differences)}>
      Restore all
    </WriteButton>
  );
  return (
    <Card title={title} toolbar={canRestoreAll && restoreAll}>
      {lastComparedKey !== undefined && (
        <Notice tone="warn">
          Only the keys up to <code>{formatKey(lastComparedKey)}</code> were compared. Use a longer prefix to see the
          others.
        </Notice>
      )}
      {differences.slice(0, shownDifferencesMax).map((one) => (
        <article key={one.key} class="version" aria-label={formatKey(one.key)}>
          <div class="row">
            <a class="key" href={linkTo('keys', { key: one.key, tab: 'History' })}>
              {formatKey(one.key)}
            </a>
            <Badge tone={!one.pastEntry ? 'good' : !one.currentEntry ? 'bad' : 'warn'}>
              {!one.pastEntry ? 'created' : !one.currentEntry ? 'deleted' : 'changed'}
            </Badge>
            <WriteButton onClick={() => restore([one])}>Restore</WriteButton>
          </div>
          <DiffView before={one.pastEntry?.value} after={one.currentEntry?.value} />
        </article>
      ))}
      {differences.length > shownDifferencesMax && (
        <p class="muted">And {pluralize(differences.length - shownDifferencesMax, 'more key')}.</p>
      )}
    </Card>
  );
}

/** One transaction, which fails if any of the keys has changed since it was compared. */
async function confirmRestore(selected: readonly Difference[], revision: number): Promise<void> {
  const wanted = selected.filter(({ key, pastEntry }) => !isIndexStatus(key, () => pastEntry?.value ?? ''));
  const { restored: differences, writes } = await planRestores(wanted);
  if (differences.length === 0)
    return showToast('Nothing can be restored: these keys had a lease, or a TTL that has ended.');
  const leased = wanted.length - differences.length;
  const leaseNote = `It leaves out ${pluralize(leased, 'leased key')} that would never expire.`;
  const deleted = differences.filter(({ pastEntry }) => pastEntry === undefined).length;
  const action = {
    title: `Restore to revision ${formatCount(revision)}`,
    details: (
      <p>
        This writes {pluralize(differences.length - deleted, 'key')} and deletes {formatCount(deleted)} in one
        transaction, unless one of them changes first.
        {leased > 0 && ` ${leaseNote}`}
      </p>
    ),
    confirmLabel: 'Restore',
    successMessage: `Restored ${pluralize(differences.length, 'key')}.`,
    isDangerous: deleted > 0,
  };
  const written = differences.filter(({ pastEntry }) => pastEntry !== undefined).map(({ key }) => key);
  confirmWrites(action, written, writes);
}
