// The selected key: its live value, its editor and its past versions.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatBytes, formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { buildDeleteCall, parseEntry, readEntry, type Entry } from '../data/entries.js';
import { useLoad } from '../data/load.js';
import { route, setParameters } from '../data/route.js';
import { formatKey, type ByteString } from '../text/bytes.js';
import { formatCount, formatTime } from '../text/format.js';
import { CurlButton, confirmAction, reportFailure, showToast } from '../ui/action.js';
import { Badge, EmptyState, PropertyList, LoadResultView, Pager, Tabs, WriteButton } from '../ui/parts.js';
import { DiffView, ValueView } from '../ui/values.js';
import { draftByKey, startCreation, startEdit } from './drafts.js';
import { Editor } from './editor.js';
import { confirmWrites } from './indexed-writes.js';
import { leftOutReason, planRestores, RestoreConsequences } from './restored-versions.js';

const versionsPerPage = 20;
const timeLeftPollMs = 2_000;

export function KeyPane({ name }: { readonly name: ByteString }): VNode {
  const loaded = useLoad((stop) => readEntry(name, stop), [name], { dependsOnKey: (key) => key === name });
  const entry = loaded.data;
  const draft = draftByKey.value.get(name);
  const tab = route.value.parameters['tab'] === 'History' ? 'History' : 'Value';
  return (
    <>
      <header>
        <h2 class="key">{formatKey(name)}</h2>
        {!draft && (
          <Tabs
            label="View"
            options={['Value', 'History']}
            value={tab}
            onChange={(next) => setParameters({ tab: next })}
          />
        )}
      </header>
      {draft ? (
        <Editor id={name} draft={draft} currentEntry={entry} />
      ) : (
        <LoadResultView result={loaded}>
          {(current) =>
            tab === 'History' ? (
              <Versions name={name} current={current} />
            ) : (
              <CurrentValue name={name} entry={current} />
            )
          }
        </LoadResultView>
      )}
    </>
  );
}

function CurrentValue({ name, entry }: { readonly name: ByteString; readonly entry: Entry | null }): VNode {
  if (entry === null) {
    return (
      <EmptyState title="This key does not exist">
        <WriteButton onClick={() => startCreation(name)}>Create it</WriteButton>
      </EmptyState>
    );
  }
  const remove = (): void =>
    confirmAction({
      title: 'Delete key',
      details: (
        <p>
          Deletes <code>{formatKey(name)}</code> if it is still at revision {formatCount(entry.modRevision)}.
        </p>
      ),
      call: buildDeleteCall(entry),
      confirmLabel: 'Delete',
      successMessage: 'The key was deleted.',
      isDangerous: true,
    });
  return (
    <>
      <PropertyList
        properties={{
          'Modified at revision': formatCount(entry.modRevision),
          'Created at revision': formatCount(entry.createRevision),
          Version: formatCount(entry.version),
          Expires: entry.leaseId === 0 ? 'Never' : <TimeLeft entry={entry} />,
        }}
      />
      <ValueView value={entry.value} />
      <footer>
        <CurlButton call={{ path: '/v1/kv', query: { key: name } }} />
        <WriteButton kind="danger" onClick={remove}>
          Delete
        </WriteButton>
        <WriteButton kind="primary" onClick={() => startEdit(entry)}>
          Edit
        </WriteButton>
      </footer>
    </>
  );
}

/** The time is polled, because the renewal of a lease changes no key. */
function TimeLeft({ entry: { key, modRevision } }: { readonly entry: Entry }): VNode {
  const read = (stop: AbortSignal): Promise<{ remainingMs: number | null }> => getJson('/v1/ttl', { key }, stop);
  const remainingMs = useLoad(read, [key, modRevision], { pollIntervalMs: timeLeftPollMs }).data?.remainingMs;
  return <>{typeof remainingMs === 'number' ? `in ${formatDuration(remainingMs)}` : '…'}</>;
}

interface Change {
  readonly revision: number;
  readonly timeMs?: number;
  readonly entry: Entry | null;
}

interface History {
  readonly changes: readonly Change[];
  /** The change before the oldest one of the page, to which that one is compared. */
  readonly previous: Change | undefined;
}

async function readHistory(key: ByteString, upTo: number | undefined, stop: AbortSignal): Promise<History> {
  const read = async (revision: number | undefined, limit: number): Promise<{ changes: Change[]; more: boolean }> => {
    const { changes, more } = await getJson<{ changes: Change[]; more: boolean }>(
      '/v1/history',
      { key, revision, limit },
      stop,
    );
    return { changes: changes.map((change) => ({ ...change, entry: change.entry && parseEntry(change.entry) })), more };
  };
  const { changes, more } = await read(upTo, versionsPerPage);
  const previous = more ? (await read((changes.at(-1)?.revision ?? 0) - 1, 1)).changes[0] : undefined;
  return { changes, previous };
}

/** A version whose predecessor was compacted is shown whole, because its change is not known. */
function VersionChange({ entry, before }: { readonly entry: Entry; readonly before: Change | undefined }): VNode {
  if (before === undefined && entry.version > 1)
    return <ValueView label="The versions before this one were compacted" value={entry.value} />;
  return <DiffView before={before?.entry?.value} after={entry.value} />;
}

function Versions({ name, current }: { readonly name: ByteString; readonly current: Entry | null }): VNode {
  const [upTo, setUpTo] = useState<number | undefined>(undefined);
  const history = useLoad((stop) => readHistory(name, upTo, stop), [upTo], {
    dependsOnKey: (key) => key === name,
  });
  const previous = history.data?.previous;
  const restore = (old: Entry): void => reportFailure('Cannot read the TTL', confirmRestore(old, current));
  return (
    <>
      <LoadResultView result={history}>
        {({ changes }) =>
          changes.length === 0 ? (
            <EmptyState title="No versions">This key was never written, or its history was compacted.</EmptyState>
          ) : (
            changes.map(({ revision, timeMs, entry }, at) => (
              <article key={revision} class="version" aria-label={`Revision ${revision}`}>
                <div class="row">
                  <strong>Revision {formatCount(revision)}</strong>
                  {timeMs !== undefined && <time class="muted nowrap">{formatTime(timeMs)}</time>}
                  <span class="muted">{entry && `version ${entry.version} · ${formatBytes(entry.value.length)}`}</span>
                  {entry === null && <Badge tone="bad">deleted</Badge>}
                  {revision === current?.modRevision ? (
                    <Badge tone="good">current</Badge>
                  ) : (
                    entry && <WriteButton onClick={() => restore(entry)}>Restore</WriteButton>
                  )}
                </div>
                {entry && <VersionChange entry={entry} before={changes[at + 1] ?? previous} />}
              </article>
            ))
          )
        }
      </LoadResultView>
      <Pager
        backLabel="Newest versions"
        nextLabel="Older versions"
        onBack={upTo === undefined ? undefined : () => setUpTo(undefined)}
        onNext={previous && (() => setUpTo(previous.revision))}
      />
    </>
  );
}

async function confirmRestore(old: Entry, current: Entry | null): Promise<void> {
  const plan = await planRestores([{ key: old.key, pastEntry: old, currentEntry: current ?? undefined }]);
  if (plan.restored.length === 0) return showToast(`This version cannot be restored: ${leftOutReason}.`);
  const action = {
    title: 'Restore version',
    details: (
      <>
        <p>
          Writes the value of revision {formatCount(old.modRevision)} to <code>{formatKey(old.key)}</code> as a new
          version, unless the key changes first.
        </p>
        <RestoreConsequences plan={plan} />
        <DiffView before={current?.value} after={old.value} />
      </>
    ),
    confirmLabel: 'Restore',
    successMessage: 'The version was restored.',
  };
  confirmWrites(action, [old.key], plan.writes);
}
