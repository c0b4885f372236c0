// The registered instances of a service.

import type { VNode } from 'preact';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { formatCount } from '../text/format.js';
import { Card, PrintableName, LoadResultView, Table } from '../ui/parts.js';
import { EmptyList } from './empty-list.js';

interface InstanceList {
  readonly instances: readonly {
    service: string;
    id: string;
    address: string;
    meta?: unknown;
    ttlMs: number;
  }[];
  readonly more: boolean;
}

export function Instances({ prefix }: { readonly prefix: ByteString }): VNode {
  const loaded = useLoad((stop) => getJson<InstanceList>('/v1/kit/services', { prefix }, stop), [], {
    pollIntervalMs: 2_000,
  });
  const count =
    loaded.data && `${formatCount(loaded.data.instances.length)}${loaded.data.more ? ' or more' : ''} healthy`;
  return (
    <Card title={`Instances of ${formatKey(prefix)}`} toolbar={<span class="muted">{count}</span>}>
      <LoadResultView result={loaded}>
        {({ instances }) =>
          instances.length === 0 ? (
            <EmptyList kind="service" prefix={prefix} title="No healthy instances">
              An instance is listed while it renews its registration.
            </EmptyList>
          ) : (
            <Table columnTitles={['Address', 'Service', 'ID', 'TTL', 'Metadata']}>
              {instances.map(({ service, id, address, meta, ttlMs }) => (
                <tr key={id}>
                  {[address, service, id.slice(0, 8)].map((text) => (
                    <td>
                      <PrintableName text={text} />
                    </td>
                  ))}
                  <td>{formatDuration(ttlMs)}</td>
                  <td>{toPrintableLines(JSON.stringify(meta ?? {}).slice(0, 500))}</td>
                </tr>
              ))}
            </Table>
          )
        }
      </LoadResultView>
    </Card>
  );
}
