// The screen of locks and leases: who holds a lock, who waits for it, and how long each lease has left.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatDuration } from '../base/units.js';
import { getJson } from './data/api.js';
import type { Lease, LeasePage } from './data/leases.js';
import { useLoad } from './data/load.js';
import { currentUser, isRoot } from './data/session.js';
import { encodeUtf8, readBytesField, formatKey } from './text/bytes.js';
import { formatCount, pluralize } from './text/format.js';
import { confirmAction, reportFailure } from './ui/action.js';
import {
  Badge,
  Card,
  EmptyState,
  Form,
  Heading,
  PrintableName,
  LoadResultView,
  Pager,
  Table,
  WriteButton,
} from './ui/parts.js';

interface Lock {
  readonly name: string;
  readonly isTooLarge: boolean;
  readonly contenders: readonly { lease: number; token: number; mode: string; isHolder: boolean }[];
}

/** As many leases as one page of locks covers. */
const pageSize = 200;
const contendersMax = 50;

function useLeasePage(kind: 'ordinary' | 'ttl', after: number): ReturnType<typeof useLoad<LeasePage>> {
  return useLoad((stop) => getJson<LeasePage>('/v1/leases', { kind, after, limit: pageSize }, stop), [after], {
    pollIntervalMs: 1_000,
  });
}

/** The owners are read on their own, because a silent member delays them. Only root may read them. */
function useOwners(after: number): readonly Lease[] {
  const mayRead = isRoot(currentUser.value);
  const query = { kind: 'ordinary', after, limit: pageSize, owners: 'true' };
  const load = async (stop: AbortSignal): Promise<readonly Lease[]> =>
    mayRead ? (await getJson<LeasePage>('/v1/leases', query, stop)).leases : [];
  return useLoad(load, [after, mayRead], { pollIntervalMs: 2_000 }).data ?? [];
}

function Owner({ lease }: { readonly lease: Lease | undefined }): VNode {
  if (lease?.owner === undefined) return <>–</>;
  const { user, address } = lease.owner;
  return <PrintableName text={address === undefined ? user : `${user} at ${address}`} />;
}

export function LocksScreen(): VNode {
  const [after, setAfter] = useState(0);
  const [name, setName] = useState('');
  const leases = useLeasePage('ordinary', after);
  const query = name === '' ? { after } : { name: encodeUtf8(name) };
  const locks = useLoad((stop) => getJson<{ locks: Lock[] }>('/v1/locks', query, stop), [query], {
    pollIntervalMs: 1_000,
  });
  const owned = useOwners(after);
  const known = (leases.data?.leases ?? []).map((lease) => ({
    ...lease,
    owner: owned.find(({ id }) => id === lease.id)?.owner,
  }));
  // Without a name, locks are found through the leases of the page.
  const isPartial = after > 0 || leases.data?.more === true || !isRoot(currentUser.value);
  const scope = isPartial ? ' with the leases below' : '';
  const noLocks = name === '' ? `No lock is held${scope}` : `The lock ${formatKey(encodeUtf8(name))} is not held`;
  const search = (
    <Form onSubmit={(field) => setName(field('name'))}>
      <input
        type="search"
        name="name"
        aria-label="Lock name"
        placeholder="Open a lock by name"
        onInput={({ currentTarget }) => currentTarget.value === '' && setName('')}
      />
    </Form>
  );
  return (
    <>
      <Heading title="Locks and leases" description="Holders, fencing tokens, wait queues and time left.">
        <LeasePager page={leases.data} after={after} onChange={setAfter} />
      </Heading>
      <Card title="Locks" toolbar={search}>
        <LoadResultView result={locks}>
          {(data) =>
            data.locks.length > 0 ? (
              <LockTable locks={data.locks} leases={known} />
            ) : (
              <EmptyState title={noLocks}>Locks and elections appear here while a client holds them.</EmptyState>
            )
          }
        </LoadResultView>
      </Card>
      <Card title="Leases">
        <LoadResultView result={leases}>{() => <LeaseTable leases={known} isFirstPage={after === 0} />}</LoadResultView>
      </Card>
      <TtlLeases />
    </>
  );
}

function LeasePager(props: {
  readonly page: LeasePage | undefined;
  readonly after: number;
  readonly onChange: (after: number) => void;
}): VNode {
  const { page, after, onChange } = props;
  const onNext = page?.more ? () => onChange(page.leases.at(-1)?.id ?? 0) : undefined;
  return <Pager onBack={after > 0 ? () => onChange(0) : undefined} onNext={onNext} />;
}

/** TTL leases have their own pages, because they can far outnumber the leases of locks. */
function TtlLeases(): VNode | null {
  const [after, setAfter] = useState<number | undefined>(undefined);
  const page = useLeasePage('ttl', after ?? 0);
  if (!page.data?.leases.length && after === undefined) return null;
  const paging = <LeasePager page={page.data} after={after ?? 0} onChange={setAfter} />;
  return (
    <Card title="Keys with a TTL" toolbar={paging}>
      <p class="muted">
        Keys with a similar deadline share a TTL lease, so it cannot be revoked here. Delete a key or change its TTL
        instead.
      </p>
      <LoadResultView result={page}>
        {({ leases }) => <LeaseTable leases={leases} isFirstPage={!after} />}
      </LoadResultView>
    </Card>
  );
}

function TimeLeft({ lease }: { readonly lease: Lease | undefined }): VNode {
  if (lease === undefined) return <>–</>;
  return (
    <span class="row">
      <progress max={lease.ttlMs} value={lease.remainingMs} />
      {formatDuration(lease.remainingMs)}
    </span>
  );
}

function LockTable({ locks, leases }: { readonly locks: readonly Lock[]; readonly leases: readonly Lease[] }): VNode {
  return (
    <Table columnTitles={['Lock', 'State', 'Mode', 'Fencing token', 'Lease', 'Time left', 'Owner', '']}>
      {locks.flatMap(({ name, contenders }) =>
        contenders.slice(0, contendersMax).map(({ lease, token, mode, isHolder }, at) => (
          <tr class={at > 0 ? 'continued' : undefined}>
            <td>
              {at === 0 && <PrintableName text={name} />}
              {at === contendersMax - 1 && (
                <span class="muted">{pluralize(contenders.length, 'contender')} in all</span>
              )}
            </td>
            <td>
              <Badge tone={isHolder ? 'good' : 'plain'}>{isHolder ? 'holds' : 'waits'}</Badge>
            </td>
            <td>{mode.replace('places', 'semaphore of')}</td>
            <td>{token}</td>
            <td>{lease}</td>
            <td>
              <TimeLeft lease={leases.find(({ id }) => id === lease)} />
            </td>
            <td>
              <Owner lease={leases.find(({ id }) => id === lease)} />
            </td>
            <td class="actions">
              <RevokeButton id={lease} />
            </td>
          </tr>
        )),
      )}
      {locks
        .filter(({ isTooLarge }) => isTooLarge)
        .map(({ name }) => (
          <tr>
            <td>
              <PrintableName text={name} />
            </td>
            <td class="muted" colSpan={7}>
              Too much data is stored below this name to list its holders and waiters.
            </td>
          </tr>
        ))}
    </Table>
  );
}

function RevokeButton({ id }: { readonly id: number }): VNode {
  return (
    <WriteButton kind="danger" onClick={() => reportFailure('Cannot read the lease', confirmRevocation(id))}>
      Revoke
    </WriteButton>
  );
}

function LeaseTable({
  leases,
  isFirstPage,
}: {
  readonly leases: readonly Lease[];
  readonly isFirstPage: boolean;
}): VNode {
  const none = !isFirstPage ? 'No more leases' : isRoot(currentUser.value) ? 'No leases' : 'No leases that you may see';
  if (leases.length === 0)
    return <EmptyState title={none}>A lease deletes its keys when its client stops renewing it.</EmptyState>;
  return (
    <Table columnTitles={['Lease', 'TTL', 'Time left', 'Keys', 'Owner', '']}>
      {leases.map((lease) => (
        <tr key={lease.id}>
          <td>{lease.id}</td>
          <td>{formatDuration(lease.ttlMs)}</td>
          <td>
            <TimeLeft lease={lease} />
          </td>
          <td>{formatCount(lease.keys)}</td>
          <td>
            <Owner lease={lease} />
          </td>
          <td class="actions">
            {lease.holdsTtlKeys ? <Badge tone="plain">TTL lease</Badge> : <RevokeButton id={lease.id} />}
          </td>
        </tr>
      ))}
    </Table>
  );
}

async function confirmRevocation(id: number): Promise<void> {
  const path = `/v1/leases/${id}`;
  const { keys, attached } = await getJson<Lease & { attached: object[] }>(path, { limit: 10 });
  confirmAction({
    title: `Revoke lease ${id}`,
    details: (
      <>
        <p>This deletes its {pluralize(keys, 'key')}, and its holder loses its locks.</p>
        {keys > 0 && <pre>{attached.map((one) => formatKey(readBytesField(one, 'key') ?? '')).join('\n')}</pre>}
      </>
    ),
    call: { method: 'DELETE', path },
    confirmLabel: 'Revoke',
    successMessage: 'The lease was revoked.',
    isDangerous: true,
  });
}
