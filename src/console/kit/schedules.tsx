// The schedules of a task queue. A queue that has none shows nothing.

import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { encodeUtf8, formatKey, type ByteString } from '../text/bytes.js';
import { formatCount, formatTime } from '../text/format.js';
import { Card, LoadResultView, PrintableName, Table } from '../ui/parts.js';
import { linkToTask } from './model.js';
import { CursorPager } from './parts.js';

interface Schedule {
  readonly name: string;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly nextMs: number;
  readonly lastTaskId?: string;
  readonly skipped: number;
}

type SchedulePage = { readonly schedules: readonly Schedule[]; readonly next?: string };

export function Schedules({ prefix }: { readonly prefix: ByteString }): VNode | null {
  const [after, setAfter] = useState<string | undefined>(undefined);
  const query = { prefix, after: after && encodeUtf8(after), limit: 10 };
  const page = useLoad((stop) => getJson<SchedulePage>('/v1/kit/schedules', query, stop), [after], {
    pollIntervalMs: 5_000,
  });
  const hasSchedules = useRef(false);
  hasSchedules.current ||= Boolean(page.data?.schedules.length);
  if (!hasSchedules.current) return null;
  return (
    <Card title={`Schedules of ${formatKey(prefix)}`}>
      <LoadResultView result={page}>
        {(data) => (
          <Table columnTitles={['Schedule', 'Fires', 'Next run', 'Latest run', 'Skipped']}>
            {data.schedules.map(({ name, cron, timeZone, everyMs = 0, nextMs, lastTaskId, skipped }) => (
              <tr key={name}>
                <td>
                  <PrintableName text={name} />
                </td>
                <td>
                  {cron === undefined ? (
                    `every ${formatCount(everyMs / 1_000)} s`
                  ) : (
                    <PrintableName text={`${cron} ${timeZone}`} />
                  )}
                </td>
                <td class="nowrap">{formatTime(nextMs)}</td>
                <td>
                  {lastTaskId === undefined ? (
                    '–'
                  ) : (
                    <a href={linkToTask(prefix, encodeUtf8(lastTaskId))}>
                      {formatTime(Date.parse(lastTaskId.slice(name.length + 1)))}
                    </a>
                  )}
                </td>
                <td>{formatCount(skipped)}</td>
              </tr>
            ))}
          </Table>
        )}
      </LoadResultView>
      <CursorPager after={after} next={page.data?.next} onChange={setAfter} />
    </Card>
  );
}
