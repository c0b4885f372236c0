// The event browser: the events of a log or of one stream, newest first.

import type { VNode } from 'preact';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo, route, setParameters } from '../data/route.js';
import { encodeUtf8, parseKey, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { formatTime } from '../text/format.js';
import { Badge, Card, Form, PrintableName, LoadResultView, Table } from '../ui/parts.js';
import { EmptyList } from './empty-list.js';
import type { ValuePreview } from './model.js';
import { CursorPager, Preview } from './parts.js';

interface StoredEvent {
  readonly id: string;
  readonly type: string;
  readonly timeMs: number;
  readonly position?: string;
  readonly stream?: string;
  readonly version?: number;
  readonly erased?: boolean;
  readonly data: ValuePreview;
}

type EventPage = { readonly events: readonly StoredEvent[]; readonly next?: string };

const summaryLengthMax = 48;

export function Events({ prefix }: { readonly prefix: ByteString }): VNode {
  const { stream, after } = route.value.parameters;
  const page = useLoad(
    (stop) => getJson<EventPage>('/v1/kit/events', { prefix, stream, after, limit: 25 }, stop),
    [stream, after],
    { pollIntervalMs: 5_000 },
  );
  const none = `No ${after === undefined ? '' : 'older '}events${stream ? ` in the stream ${formatKey(stream)}` : ''}`;
  const filter = (field: (name: string) => string): void =>
    setParameters({ stream: parseKey(field('stream')) || undefined, after: undefined });
  return (
    <Card title={`Events of ${formatKey(prefix)}`}>
      <Form class="inline" onSubmit={filter}>
        <input
          key={stream}
          class="grow"
          type="search"
          name="stream"
          aria-label="Stream"
          placeholder="Stream"
          defaultValue={formatKey(stream ?? '')}
        />
        <button>Show</button>
      </Form>
      <LoadResultView result={page}>
        {({ events }) =>
          events.length === 0 ? (
            <EmptyList kind="log" prefix={prefix} title={none}>
              Events appear here when they are published.
            </EmptyList>
          ) : (
            <Table columnTitles={['Time', 'Type', 'Stream', 'Data']}>
              {events.map((event) => (
                <EventRow key={event.id} prefix={prefix} event={event} />
              ))}
            </Table>
          )
        }
      </LoadResultView>
      <CursorPager after={after} next={page.data?.next} onChange={(cursor) => setParameters({ after: cursor })} />
    </Card>
  );
}

/** The data of the event at a position of the log. */
export function EventData({ prefix, position }: { readonly prefix: ByteString; readonly position: string }): VNode {
  // A page lists the events before its cursor, and positions have a fixed length.
  const query = { prefix, after: `${position}0`, limit: 1 };
  const page = useLoad((stop) => getJson<EventPage>('/v1/kit/events', query, stop), [query]);
  return (
    <LoadResultView result={page}>
      {({ events: [event] }) =>
        event?.position === position && event.erased !== true ? (
          <Preview value={event.data} label="Event data" />
        ) : (
          <p class="muted">The data of this event was erased or trimmed.</p>
        )
      }
    </LoadResultView>
  );
}

function EventRow({ prefix, event }: { readonly prefix: ByteString; readonly event: StoredEvent }): VNode {
  const { id, type, timeMs, stream, version, erased, data } = event;
  return (
    <tr>
      <td class="nowrap">{formatTime(timeMs)}</td>
      <td>
        <PrintableName text={type} />
      </td>
      <td>
        {stream !== undefined && (
          <a href={linkTo('kit', { kind: 'log', prefix, stream: encodeUtf8(stream) })}>
            <PrintableName text={`${stream} #${version}`} />
          </a>
        )}
      </td>
      <td class="message">
        {erased ? (
          <Badge>erased</Badge>
        ) : (
          <details>
            <summary>
              <code>
                {toPrintableLines(data.text.slice(0, summaryLengthMax))}
                {data.text.length > summaryLengthMax && '…'}
              </code>
            </summary>
            <Preview value={data} label="Event data" />
            <p class="muted">
              Event id <PrintableName text={id} />
            </p>
          </details>
        )}
      </td>
    </tr>
  );
}
