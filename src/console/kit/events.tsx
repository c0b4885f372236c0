// The event browser: the events of a log or of one stream, newest first.

import type { VNode } from 'preact';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo, route, setParameters } from '../data/route.js';
import { encodeUtf8, parseKey, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { formatTime } from '../text/format.js';
import { Badge, Card, EmptyState, Form, PrintableName, LoadResultView, Table } from '../ui/parts.js';
import type { ValuePreview } from './model.js';
import { Pager, Preview } from './parts.js';

interface StoredEvent {
  readonly id: string;
  readonly type: string;
  readonly timeMs: number;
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
            <EmptyState title="No events">Events appear here when they are published.</EmptyState>
          ) : (
            <Table columnTitles={['Time', 'Type', 'Stream', 'Data']}>
              {events.map((event) => (
                <EventRow key={event.id} prefix={prefix} event={event} />
              ))}
            </Table>
          )
        }
      </LoadResultView>
      <Pager after={after} next={page.data?.next} onChange={(cursor) => setParameters({ after: cursor })} />
    </Card>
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
