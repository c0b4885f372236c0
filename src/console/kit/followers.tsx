// The followers of an event log, and skipping the event that blocks one.

import type { VNode } from 'preact';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo } from '../data/route.js';
import { decodeUtf8, encodeUtf8, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { formatTime, pluralize } from '../text/format.js';
import { confirmAction } from '../ui/action.js';
import { Badge, Card, PrintableName, Notice, LoadResultView, Table, WriteButton } from '../ui/parts.js';
import { EmptyList } from './empty-list.js';
import { EventData } from './events.js';
import type { KitError } from './model.js';
import { loadOverview, type Summary } from './overview.js';

interface Follower {
  readonly name: string;
  readonly kind: 'follow' | 'on';
  readonly lag: number;
  readonly types: readonly string[];
  readonly isActive: boolean;
  readonly blocked?: { id: string; type: string; position: string; error: KitError; attempts: number; sinceMs: number };
  /** For `on()`, which turns each event into a task. */
  readonly queue?: Summary | undefined;
}

interface FollowerList {
  readonly followers: readonly Follower[];
  readonly retentionMs?: number;
}

async function readFollowers(prefix: ByteString, stop: AbortSignal): Promise<FollowerList> {
  const list = await getJson<FollowerList>('/v1/kit/followers', { prefix }, stop);
  if (!list.followers.some(({ kind }) => kind === 'on')) return list;
  const { summaries } = await loadOverview([prefix], stop);
  const queueOf = ({ name }: Follower): Summary | undefined =>
    summaries.find((summary) => summary.prefix === `${decodeUtf8(prefix)}c/${name}/`);
  return { ...list, followers: list.followers.map((follower) => ({ ...follower, queue: queueOf(follower) })) };
}

function FollowerRow({ follower }: { readonly follower: Follower }): VNode {
  const { name, lag, types, isActive, blocked, queue } = follower;
  const { ready = 0, running = 0, delayed = 0, waiting = 0, stuck = 0, dead = 0 } = queue ?? {};
  const isBlocked = blocked !== undefined || Boolean(queue?.blocked) || dead + stuck > 0;
  const linkToTasks = (state: string, count: number, noun: string): VNode | false =>
    count > 0 && (
      <a href={linkTo('kit', { kind: 'queue', prefix: encodeUtf8(queue?.prefix ?? ''), state })}>
        {pluralize(count, noun)}
      </a>
    );
  return (
    <tr>
      <td>
        <PrintableName text={name} />
      </td>
      <td>
        <Badge tone={isBlocked ? 'bad' : isActive ? 'good' : 'plain'}>
          {isBlocked ? 'blocked' : isActive ? 'active' : 'inactive'}
        </Badge>{' '}
        {linkToTasks('dead', dead, 'dead letter')} {linkToTasks('stuck', stuck, 'stuck task')}
      </td>
      <td>{pluralize(lag + ready + running + delayed + waiting + dead, 'event')}</td>
      <td>{toPrintableLines(types.join(', '))}</td>
    </tr>
  );
}

export function Followers({ prefix }: { readonly prefix: ByteString }): VNode {
  const loaded = useLoad((stop) => readFollowers(prefix, stop), [], {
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
            <EmptyList kind="log" prefix={prefix} title="No followers">
              A follower appears when a process first calls follow() or on().
            </EmptyList>
          ) : (
            <Table columnTitles={['Follower', 'State', 'Lag', 'Event types']}>
              {followers.map((follower) => (
                <FollowerRow key={follower.name} follower={follower} />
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
  const { id, type, position, error, attempts, sinceMs } = blocked;
  const skip = (): void =>
    confirmAction({
      title: 'Skip event',
      details: (
        <>
          <p>
            <PrintableName text={name} /> will never handle the event <PrintableName text={id} /> of the type{' '}
            <PrintableName text={type} />.
          </p>
          <EventData prefix={prefix} position={position} />
        </>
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
