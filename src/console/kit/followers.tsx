// The followers of an event log, and skipping the event that blocks one.

import type { VNode } from 'preact';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { decode, showKey, toPrintableLines, type Bytes } from '../text/bytes.js';
import { jsonCall } from '../text/curl.js';
import { formatTime, plural } from '../text/format.js';
import { proposeAction } from '../ui/action.js';
import { Badge, Card, Empty, Name, Notice, LoadResultView, Table, WriteButton } from '../ui/parts.js';
import type { KitError } from './model.js';

interface Follower {
  readonly name: string;
  readonly lag: number;
  readonly types: readonly string[];
  readonly isActive: boolean;
  readonly blocked?: { id: string; type: string; error: KitError; attempts: number; sinceMs: number };
}

export function Followers({ prefix }: { readonly prefix: Bytes }): VNode {
  const loaded = useLoad((stop) => getJson<{ followers: Follower[] }>('/v1/kit/followers', { prefix }, stop), [], {
    everyMs: 2_000,
  });
  return (
    <Card title={`Followers of ${showKey(prefix)}`}>
      <LoadResultView of={loaded}>
        {({ followers }) =>
          followers.length === 0 ? (
            <Empty title="No followers">A follower appears when a process first calls follow() or on().</Empty>
          ) : (
            <Table head={['Follower', 'State', 'Lag', 'Event types']}>
              {followers.map(({ name, lag, types, isActive, blocked }) => (
                <tr key={name}>
                  <td>
                    <Name text={name} />
                  </td>
                  <td>
                    <Badge tone={blocked ? 'bad' : isActive ? 'good' : 'plain'}>
                      {blocked ? 'blocked' : isActive ? 'active' : 'inactive'}
                    </Badge>
                  </td>
                  <td>{plural(lag, 'event')}</td>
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
  readonly prefix: Bytes;
  readonly follower: Follower;
}): VNode | null {
  if (blocked === undefined) return null;
  const { id, type, error, attempts, sinceMs } = blocked;
  const skip = (): void =>
    proposeAction({
      title: 'Skip event',
      details: (
        <p>
          <Name text={name} /> will never handle the event <Name text={id} />.
        </p>
      ),
      call: jsonCall('POST', '/v1/kit/followers', { prefix: decode(prefix), follower: name, skip: id }),
      confirmLabel: 'Skip',
      successMessage: 'The event was skipped.',
      isDangerous: true,
    });
  return (
    <Notice tone="warn">
      <span>
        <Name text={name} /> is blocked by the <Name text={type} /> event <Name text={id} /> since {formatTime(sinceMs)}
        , after {plural(attempts, 'attempt')}: {toPrintableLines(error.message)}
      </span>
      <WriteButton onClick={skip}>Skip event</WriteButton>
    </Notice>
  );
}
