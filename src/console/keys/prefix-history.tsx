// The history screen: slides a prefix back to an earlier revision, shows what has changed since, and restores it.

import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { isIndexStatus } from '../../base/index-registration.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo, route, setParameters } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { useWatch } from '../data/watch.js';
import { formatKey } from '../text/bytes.js';
import { revertCommand } from '../text/commands.js';
import { formatCount, pluralize } from '../text/format.js';
import { findReadableSpan, prefixToSpan, type Span } from '../text/spans.js';
import { reportFailure, showToast } from '../ui/action.js';
import { Badge, Card, EmptyState, Form, Heading, Notice, LoadResultView, WriteButton } from '../ui/parts.js';
import { DiffView } from '../ui/values.js';
import { createComparer, findObstacle, type Comparison } from './comparison.js';
import { confirmWrites } from './indexed-writes.js';
import { leftOutReason, planRestores, RestoreConsequences, type Difference } from './restored-versions.js';
import { GrantSelector, PrefixField } from './screen.js';

interface RevisionRange {
  readonly current: number;
  readonly oldest: number;
  readonly at?: number;
}

const shownDifferencesMax = 50;
const sliderDebounceMs = 120;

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
        <ChangesSinceRevision key={JSON.stringify([span, chosen])} span={span} revision={chosen} />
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
    const found = getJson<RevisionRange>('/v1/revisions', { timeMs });
    reportFailure(
      'Cannot go to that time',
      found.then(({ at }) => setParameters({ revision: at })),
    );
  };
  const goToRevision = (text: string): void => {
    // The page shows revisions with separators.
    const digits = text.replace(/[,\s]/g, '');
    if (/^\d{1,15}$/.test(digits)) setParameters({ revision: digits });
    else showToast(`A revision is a number from ${formatCount(range.oldest)} to ${formatCount(range.current)}.`);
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
      <Form onSubmit={(field) => goToRevision(field('revision'))}>
        <label>
          Or a revision number
          <input name="revision" inputMode="numeric" autocomplete="off" required />
        </label>
      </Form>
      <label>
        Or a time
        <input type="datetime-local" step={1} onChange={(event) => goToTime(event.currentTarget.value)} />
      </label>
    </div>
  );
}

function ChangesSinceRevision({ span, revision }: { readonly span: Span; readonly revision: number }): VNode {
  const compare = useMemo(() => createComparer(span, revision), []);
  const isLive = useWatch(span);
  const comparison = useLoad(compare, [], { dependsOnKey: () => true });
  const restoreAll = async (): Promise<void> => {
    // The list can be a moment old.
    const current = await compare();
    const obstacle = findObstacle(current);
    if (obstacle === undefined) await confirmRestore(current.differences, revision);
    else showToast(`The console cannot restore everything, because ${obstacle}.`);
  };
  const toolbar = (data: Comparison): VNode => (
    <span class="row">
      {!isLive && <Badge tone="warn">Connecting…</Badge>}
      {data.differences.length > 0 && findObstacle(data) === undefined && (
        <WriteButton kind="primary" onClick={() => reportFailure('Cannot prepare the restore', restoreAll())}>
          Restore all
        </WriteButton>
      )}
    </span>
  );
  return (
    <LoadResultView result={comparison}>
      {(data) => (
        <Card title={describeCount(data, revision)} toolbar={toolbar(data)}>
          <RevertAdvice comparison={data} span={span} revision={revision} />
          <Differences comparison={data} revision={revision} />
        </Card>
      )}
    </LoadResultView>
  );
}

function describeCount({ differences, lastComparedKey }: Comparison, revision: number): string {
  const changes = `${pluralize(differences.length, 'key')} changed since revision ${formatCount(revision)}`;
  if (lastComparedKey === undefined) return changes;
  return differences.length > 0 ? `At least ${changes}` : 'Not all keys were compared';
}

function RevertAdvice(props: {
  readonly comparison: Comparison;
  readonly span: Span;
  readonly revision: number;
}): VNode | null {
  const { comparison, span, revision } = props;
  const obstacle = findObstacle(comparison);
  if (obstacle === undefined) return null;
  const prefix = prefixToSpan(span.start).end === span.end ? span.start : '';
  return (
    <Notice tone="warn">
      <span>
        The console cannot restore everything, because {obstacle}.{' '}
        {comparison.lastComparedKey !== undefined && (
          <>
            Only the keys up to <code>{formatKey(comparison.lastComparedKey)}</code> were compared.{' '}
          </>
        )}
        Use a longer prefix, or run{' '}
        <code>{revertCommand(prefix, revision) + (comparison.kitItems.length > 0 ? ' --include-kit' : '')}</code>, which
        first shows its plan.
      </span>
    </Notice>
  );
}

function Differences({ comparison, revision }: { readonly comparison: Comparison; readonly revision: number }): VNode {
  const { differences, kitItems } = comparison;
  const restore = (one: Difference): void => reportFailure('Cannot read the TTL', confirmRestore([one], revision));
  return (
    <>
      {differences.slice(0, shownDifferencesMax).map((one) => (
        <article key={one.key} class="version" aria-label={formatKey(one.key)}>
          <div class="row">
            <a class="key" href={linkTo('keys', { key: one.key, tab: 'History' })}>
              {formatKey(one.key)}
            </a>
            <Badge tone={!one.pastEntry ? 'good' : !one.currentEntry ? 'bad' : 'warn'}>
              {!one.pastEntry ? 'created' : !one.currentEntry ? 'deleted' : 'changed'}
            </Badge>
            {!kitItems.some(({ prefix }) => one.key.startsWith(prefix)) && (
              <WriteButton onClick={() => restore(one)}>Restore</WriteButton>
            )}
          </div>
          {one.pastEntry?.value === one.currentEntry?.value ? (
            <p class="muted">It has {one.pastEntry?.leaseId ? 'lost its' : 'got a'} TTL or lease.</p>
          ) : (
            <DiffView before={one.pastEntry?.value} after={one.currentEntry?.value} />
          )}
        </article>
      ))}
      {differences.length > shownDifferencesMax && (
        <p class="muted">And {pluralize(differences.length - shownDifferencesMax, 'more key')}.</p>
      )}
    </>
  );
}

/** One transaction, which fails if any of the keys has changed since it was compared. */
async function confirmRestore(selected: readonly Difference[], revision: number): Promise<void> {
  const wanted = selected.filter(({ key, pastEntry }) => !isIndexStatus(key, () => pastEntry?.value ?? ''));
  const plan = await planRestores(wanted);
  const { restored: differences, leftOut, writes } = plan;
  if (differences.length === 0)
    return showToast(
      leftOut.length > 0 ? `Nothing can be restored: ${leftOutReason}.` : 'Nothing needs to be restored.',
    );
  const deleted = differences.filter(({ pastEntry }) => pastEntry === undefined).length;
  const action = {
    title: `Restore to revision ${formatCount(revision)}`,
    details: (
      <>
        <p>
          This writes {pluralize(differences.length - deleted, 'key')} and deletes {formatCount(deleted)} in one
          transaction, unless one of them changes first.
        </p>
        <RestoreConsequences plan={plan} />
      </>
    ),
    confirmLabel: 'Restore',
    successMessage: `Restored ${pluralize(differences.length, 'key')}.`,
    isDangerous: deleted > 0,
  };
  const written = differences.filter(({ pastEntry }) => pastEntry !== undefined).map(({ key }) => key);
  confirmWrites(action, written, writes);
}
