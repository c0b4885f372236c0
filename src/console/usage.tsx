// The usage screen: who uses the cluster now, and which keys they use most.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatBytes } from '../base/units.js';
import { getJson } from './data/api.js';
import { useLoad } from './data/load.js';
import { formatKey, readBytesField, toPrintableLines } from './text/bytes.js';
import { formatCount } from './text/format.js';
import { Card, EmptyState, Heading, LoadResultView, Notice, PrintableName, Table } from './ui/parts.js';

const columns = [
  ['reads', 'Reads/s'],
  ['writes', 'Writes/s'],
  ['bytes', 'Bytes/s'],
  ['failedCompares', 'Failed/s'],
  ['refusals', 'Refused/s'],
  ['connections', 'Connections'],
  ['watches', 'Watches'],
  ['leases', 'Leases'],
] as const;

type Figures = Readonly<Record<(typeof columns)[number][0], number>>;

interface Caller extends Figures {
  readonly name: string;
  readonly addresses: readonly (Figures & { readonly address: string })[];
}

interface KeyUsage extends Pick<Figures, 'reads' | 'writes' | 'failedCompares'> {
  readonly kind: 'key' | 'prefix' | 'range';
  readonly topCaller: string;
}

interface Usage {
  readonly groupedBy: 'user' | 'address';
  readonly nodes: readonly { readonly id: string; readonly state: string; readonly reason?: string }[];
  readonly callers: readonly Caller[];
  readonly keys: readonly KeyUsage[];
  readonly more: boolean;
}

/** Both tables fit on one screen at this length. */
const shortLimit = 7;
const longLimit = 100;

export function UsageScreen(): VNode {
  const [sort, setSort] = useState('');
  const [limit, setLimit] = useState(shortLimit);
  const query = { limit, sort: sort === '' ? undefined : sort };
  // The request itself lasts as long as the measurement.
  const usage = useLoad((stop) => getJson<Usage>('/v1/usage', query, stop), [query], {
    pollIntervalMs: 500,
  });
  return (
    <>
      <Heading title="Usage" description="Who uses the cluster now, on all nodes and through all APIs.">
        <select aria-label="Sort by" value={sort} onChange={({ currentTarget }) => setSort(currentTarget.value)}>
          <option value="">Busiest first</option>
          {columns.map(([figure, title]) => (
            <option value={figure}>By {title.toLowerCase()}</option>
          ))}
        </select>
        <button onClick={() => setLimit(limit === shortLimit ? longLimit : shortLimit)}>
          {limit === shortLimit ? 'More rows' : 'Fewer rows'}
        </button>
      </Heading>
      <LoadResultView result={usage}>{(data) => <UsageTables usage={data} />}</LoadResultView>
    </>
  );
}

function UsageTables({ usage }: { readonly usage: Usage }): VNode {
  const isByUser = usage.groupedBy === 'user';
  return (
    <div class="usage">
      {usage.nodes
        .filter(({ state }) => state !== 'counted')
        .map(({ id, state, reason = '' }) => (
          <Notice tone="warn">
            The clients of {id} are not counted, because it is {state === 'down' ? 'unavailable' : 'too old'}:{' '}
            {toPrintableLines(reason)}.
          </Notice>
        ))}
      <Card
        title={isByUser ? 'Users' : 'Addresses'}
        toolbar={usage.more && <span class="muted">Less active ones are left out.</span>}
      >
        <Table columnTitles={[isByUser ? 'User' : 'Address', ...columns.map(([, title]) => title)]}>
          {usage.callers.map((caller) => (
            <CallerRows key={caller.name} caller={caller} />
          ))}
        </Table>
      </Card>
      <Card title="Busiest keys">
        {usage.keys.length === 0 ? (
          <EmptyState title="No keys are in use">Keys appear here while clients read or write them.</EmptyState>
        ) : (
          <Table columnTitles={['Key', 'Reads/s', 'Writes/s', 'Failed/s', `Top ${usage.groupedBy}`]}>
            {usage.keys.map((row) => (
              <KeyRow row={row} />
            ))}
          </Table>
        )}
      </Card>
    </div>
  );
}

function CallerRows({ caller }: { readonly caller: Caller }): VNode {
  const [isOpen, setOpen] = useState(false);
  const name = <PrintableName text={caller.name} />;
  return (
    <>
      <tr>
        <td>
          {caller.addresses.length === 0 ? (
            name
          ) : (
            <button class="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
              {name}
            </button>
          )}
        </td>
        <FigureCells figures={caller} />
      </tr>
      {(isOpen ? caller.addresses : []).map((row) => (
        <tr class="continued">
          <td>
            <PrintableName text={row.address} />
          </td>
          <FigureCells figures={row} />
        </tr>
      ))}
    </>
  );
}

function FigureCells({ figures }: { readonly figures: Figures }): VNode {
  return (
    <>
      {columns.map(([figure]) => (
        <td>{figure === 'bytes' ? formatBytes(Math.round(figures.bytes)) : formatRate(figures[figure])}</td>
      ))}
    </>
  );
}

function KeyRow({ row }: { readonly row: KeyUsage }): VNode {
  const end = readBytesField(row, 'end');
  const key = formatKey(readBytesField(row, 'key') ?? '');
  return (
    <tr>
      <td>
        <code>{key}</code>
        {row.kind === 'prefix' && <span class="muted"> {key === '' ? 'all keys' : 'prefix'}</span>}
        {row.kind === 'range' && <span class="muted"> to {end === undefined ? 'the last key' : formatKey(end)}</span>}
      </td>
      <td>{formatRate(row.reads)}</td>
      <td>{formatRate(row.writes)}</td>
      <td>{formatRate(row.failedCompares)}</td>
      <td>
        <div class="top-caller" title={toPrintableLines(row.topCaller)}>
          <PrintableName text={row.topCaller} />
        </div>
      </td>
    </tr>
  );
}

function formatRate(rate: number): string {
  return rate >= 10 ? formatCount(Math.round(rate)) : String(Number(rate.toPrecision(2)));
}
