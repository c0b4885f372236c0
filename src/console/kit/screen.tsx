// The console's screen for data that applications store with `kvorum/kit`: a list of event logs, task queues
// and registered services, beside the details of the selected one.

import type { VNode } from 'preact';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo, route } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { decode, parseKey, showKey, toPrintableLines, type Bytes } from '../text/bytes.js';
import { jsonCall } from '../text/curl.js';
import { formatCount, formatDuration, formatTime, plural } from '../text/format.js';
import { propose } from '../ui/action.js';
import { Badge, Card, Empty, Form, Heading, Name, Notice, Result, Table, WriteButton } from '../ui/parts.js';
import { discover, type KitItem, type KitKind } from './discover.js';
import { Tasks, type KitError } from './tasks.js';

const kinds = {
  log: { title: 'Logs', View: Followers },
  queue: { title: 'Task queues', View: Tasks },
  service: { title: 'Services', View: Instances },
} as const;
const kindNames = Object.keys(kinds) as KitKind[];

export function KitScreen(): VNode {
  const readable = currentUser.value?.readable ?? [];
  const items = useLoad((stop) => discover(readable, stop), [readable], { everyMs: 30_000 });
  const { parameters } = route.value;
  const kind = kindNames.find((one) => one === parameters['kind']);
  const { prefix } = parameters;
  const selected = kind !== undefined && prefix ? { kind, prefix } : items.data?.[0];
  const View = selected && kinds[selected.kind].View;
  const open = (field: (name: string) => string): void =>
    void (location.hash = linkTo('kit', { kind: field('kind'), prefix: parseKey(field('prefix')) }));
  return (
    <>
      <Heading title="Kit" about="Followers, tasks, dead letters and services of kvorum/kit." />
      <div class="split kit">
        <section class="card" aria-label="Found">
          <Result of={items}>
            {(found) => kindNames.map((one) => <Items kind={one} found={found} selected={selected} />)}
          </Result>
          <Form onSubmit={open}>
            <h3>Open by prefix</h3>
            <input type="search" name="prefix" aria-label="Prefix" placeholder="emails/" required />
            <div class="row">
              <select name="kind" aria-label="Kind">
                {kindNames.map((one) => (
                  <option>{one}</option>
                ))}
              </select>
              <button>Open</button>
            </div>
          </Form>
        </section>
        <div class="stack">
          {selected && View ? (
            <View key={selected.prefix} prefix={selected.prefix} />
          ) : (
            items.data && (
              <Empty title="Nothing of the kit was found">
                Logs, task queues and services appear here once they have keys.
              </Empty>
            )
          )}
        </div>
      </div>
    </>
  );
}

function Items(props: {
  readonly kind: KitKind;
  readonly found: readonly KitItem[];
  readonly selected: KitItem | undefined;
}): VNode {
  const { kind, found, selected } = props;
  const items = found.filter((item) => item.kind === kind);
  return (
    <div class="list">
      <h3>{kinds[kind].title}</h3>
      {items.length === 0 && <span class="muted">None found</span>}
      {items.map(({ prefix }) => (
        <a href={linkTo('kit', { kind, prefix })} aria-current={kind === selected?.kind && prefix === selected.prefix}>
          {showKey(prefix)}
        </a>
      ))}
    </div>
  );
}

interface Follower {
  readonly name: string;
  readonly lag: number;
  readonly types: readonly string[];
  readonly isActive: boolean;
  readonly blocked?: { id: string; type: string; error: KitError; attempts: number; sinceMs: number };
}

function Followers({ prefix }: { readonly prefix: Bytes }): VNode {
  const loaded = useLoad((stop) => getJson<{ followers: Follower[] }>('/v1/kit/followers', { prefix }, stop), [], {
    everyMs: 2_000,
  });
  return (
    <Card title={`Followers of ${showKey(prefix)}`}>
      <Result of={loaded}>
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
      </Result>
      {loaded.data?.followers.map((follower) => (
        <Blocker prefix={prefix} follower={follower} />
      ))}
    </Card>
  );
}

function Blocker({
  prefix,
  follower: { name, blocked },
}: {
  readonly prefix: Bytes;
  readonly follower: Follower;
}): VNode | null {
  if (blocked === undefined) return null;
  const { id, type, error, attempts, sinceMs } = blocked;
  const skip = (): void =>
    propose({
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

function Instances({ prefix }: { readonly prefix: Bytes }): VNode {
  const loaded = useLoad((stop) => getJson<InstanceList>('/v1/kit/services', { prefix }, stop), [], {
    everyMs: 2_000,
  });
  const count =
    loaded.data && `${formatCount(loaded.data.instances.length)}${loaded.data.more ? ' or more' : ''} healthy`;
  return (
    <Card title={`Instances of ${showKey(prefix)}`} tools={<span class="muted">{count}</span>}>
      <Result of={loaded}>
        {({ instances }) =>
          instances.length === 0 ? (
            <Empty title="No healthy instances">An instance is listed while it renews its registration.</Empty>
          ) : (
            <Table head={['Address', 'Service', 'ID', 'TTL', 'Metadata']}>
              {instances.map(({ service, id, address, meta, ttlMs }) => (
                <tr key={id}>
                  {[address, service, id.slice(0, 8)].map((text) => (
                    <td>
                      <Name text={text} />
                    </td>
                  ))}
                  <td>{formatDuration(ttlMs)}</td>
                  <td>{toPrintableLines(JSON.stringify(meta ?? {}).slice(0, 500))}</td>
                </tr>
              ))}
            </Table>
          )
        }
      </Result>
    </Card>
  );
}
