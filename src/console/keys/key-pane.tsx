// The selected key: its live value, its editor and its past versions.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatBytes, formatDuration } from '../../base/units.js';
import { asApiError, getJson } from '../data/api.js';
import { buildDeleteCall, parseEntry, readEntry, type Entry } from '../data/entries.js';
import { useLoad } from '../data/load.js';
import { route, setParameters } from '../data/route.js';
import { formatKey, type ByteString } from '../text/bytes.js';
import { formatCount, formatTime } from '../text/format.js';
import { CurlButton, confirmAction, showToast } from '../ui/action.js';
import { Badge, EmptyState, PropertyList, LoadResultView, Tabs, WriteButton } from '../ui/parts.js';
import { DiffView, ValueView } from '../ui/values.js';
import { draftByKey, startEdit, startNewKey } from './drafts.js';
import { Editor } from './editor.js';
import { confirmPut, confirmWrites } from './indexed-writes.js';
import { lostLeaseId, planRestores } from './restored-versions.js';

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
        <WriteButton onClick={() => startNewKey(name)}>Create it</WriteButton>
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

interface History {
  readonly changes: readonly { readonly revision: number; readonly timeMs?: number; readonly entry: Entry | null }[];
  readonly more: boolean;
}

async function readHistory(key: ByteString, revision: number | undefined, stop: AbortSignal): Promise<History> {
  const { changes, more } = await getJson<History>('/v1/history', { key, revision, limit: versionsPerPage }, stop);
  return {
    changes: changes.map((change) => ({ ...change, entry: change.entry && parseEntry(change.entry) })),
    more,
  };
}

function Versions({ name, current }: { readonly name: ByteString; readonly current: Entry | null }): VNode {
  const [upTo, setUpTo] = useState<number | undefined>(undefined);
  const history = useLoad((stop) => readHistory(name, upTo, stop), [upTo], {
    dependsOnKey: (key) => key === name,
  });
  const oldest = history.data?.changes.at(-1)?.revision ?? 0;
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
                    entry && <WriteButton onClick={() => restoreVersion(entry, current)}>Restore</WriteButton>
                  )}
                </div>
                {entry && <DiffView before={changes[at + 1]?.entry?.value} after={entry.value} />}
              </article>
            ))
          )
        }
      </LoadResultView>
      <footer>
        {upTo !== undefined && <button onClick={() => setUpTo(undefined)}>Newest versions</button>}
        {history.data?.more && <button onClick={() => setUpTo(oldest - 1)}>Older versions</button>}
      </footer>
    </>
  );
}

function restoreVersion(old: Entry, current: Entry | null): void {
  confirmRestore(old, current).catch((error) => showToast(`Cannot read the TTL: ${asApiError(error).message}`));
}

async function confirmRestore(old: Entry, current: Entry | null): Promise<void> {
  const difference = { key: old.key, pastEntry: old, currentEntry: current ?? undefined };
  const regainsTtl = lostLeaseId(difference) !== 0;
  const action = {
    title: 'Restore version',
    details: (
      <>
        <p>
          Writes the value of revision {formatCount(old.modRevision)} to <code>{formatKey(old.key)}</code> as a new
          version, unless the key changes first.
        </p>
        {regainsTtl && <p>The key gets the time that the TTL of that version has left.</p>}
        <DiffView before={current?.value} after={old.value} />
      </>
    ),
    confirmLabel: 'Restore',
    successMessage: 'The version was restored.',
  };
  if (!regainsTtl) return confirmPut(action, old.key, old.value, current);
  const { restored, writes } = await planRestores([difference]);
  if (restored.length === 0)
    return showToast(
      'This version cannot be restored: it had a lease, or a TTL that has ended, and would never expire.',
    );
  confirmWrites(action, [old.key], writes);
}
