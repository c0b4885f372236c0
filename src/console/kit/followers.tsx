// The followers of an event log, and skipping the event that blocks one.

import type { VNode } from 'preact';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { decodeUtf8, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { formatTime, pluralize } from '../text/format.js';
import { confirmAction } from '../ui/action.js';
import { Badge, Card, EmptyState, PrintableName, Notice, LoadResultView, Table, WriteButton } from '../ui/parts.js';
import type { KitError } from './model.js';

interface Follower {
  readonly name: string;
  readonly lag: number;
  readonly types: readonly string[];
  readonly isActive: boolean;
  readonly blocked?: { id: string; type: string; error: KitError; attempts: number; sinceMs: number };
}

interface FollowerList {
  readonly followers: readonly Follower[];
  readonly retentionMs?: number;
}

export function Followers({ prefix }: { readonly prefix: ByteString }): VNode {
  const loaded = useLoad((stop) => getJson<FollowerList>('/v1/kit/followers', { prefix }, stop), [], {
    pollIntervalMs: 2_000,
  });
  return (
    <Card title={`Followers of ${formatKey(prefix)}`}>
      {loaded.data?.retentionMs !== undefined && (
        <p class="muted">This log has a retention of {formatDuration(loaded.data.retentionMs)}.</p>
      )}
      <LoadResultView result={loaded}>
        {({ followers }) =>
          followers.length === 0 ? (
            <EmptyState title="No followers">
              A follower appears when a process first calls follow() or on().
            </EmptyState>
          ) : (
            <Table columnTitles={['Follower', 'State', 'Lag', 'Event types']}>
              {followers.map(({ name, lag, types, isActive, blocked }) => (
                <tr key={name}>
                  <td>
                    <PrintableName text={name} />
                  </td>
                  <td>
                    <Badge tone={blocked ? 'bad' : isActive ? 'good' : 'plain'}>
                      {blocked ? 'blocked' : isActive ? 'active' : 'inactive'}
                    </Badge>
                  </td>
                  <td>{pluralize(lag, 'event')}</td>
                  <td>{toPrintableLines(types.join(', '))}</td>
                </tr>
              ))}
            </Table>
          )
        }
      </LoadResultView>
      {loaded.data?.followers.map((follower) => (
        <BlockingEventNotice prefix={prefix} follower={follower} />
      ))}
    </Card>
  );
}

function BlockingEventNotice({
  prefix,
  follower: { name, blocked },
}: {
  readonly prefix: ByteString;
  readonly follower: Follower;
}): VNode | null {
  if (blocked === undefined) return null;
  const { id, type, error, attempts, sinceMs } = blocked;
  const skip = (): void =>
    confirmAction({
      title: 'Skip event',
      details: (
        <p>
          <PrintableName text={name} /> will never handle the event <PrintableName text={id} />.
        </p>
      ),
      call: buildJsonCall('POST', '/v1/kit/followers', { prefix: decodeUtf8(prefix), follower: name, skip: id }),
      confirmLabel: 'Skip',
      successMessage: 'The event was skipped.',
      isDangerous: true,
    });
  return (
    <Notice tone="warn">
      <span>
        <PrintableName text={name} /> is blocked by the <PrintableName text={type} /> event <PrintableName text={id} />{' '}
        since {formatTime(sinceMs)}, after {pluralize(attempts, 'attempt')}: {toPrintableLines(error.message)}
      </span>
      <WriteButton onClick={skip}>Skip event</WriteButton>
    </Notice>
  );
}
