// The console's screen for data that applications store with `kvorum/kit`: a list of event logs, task queues
// and registered services, beside their overview or the details of the selected one.

import type { VNode } from 'preact';
import { findKitItems, type KitItem, type KitKind } from '../data/kit-items.js';
import { useLoad } from '../data/load.js';
import { linkTo, route } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { parseKey, formatKey, type ByteString } from '../text/bytes.js';
import type { Span } from '../text/spans.js';
import { EmptyState, Form, Heading, LoadResultView, useReveal } from '../ui/parts.js';
import { Events } from './events.js';
import { Followers } from './followers.js';
import { Instances } from './instances.js';
import { Overview } from './overview.js';
import { Schedules } from './schedules.js';
import { TaskPage } from './task-page.js';
import { Tasks } from './tasks.js';

const viewsByKind = {
  log: { title: 'Logs', View: LogView },
  queue: { title: 'Task queues', View: QueueView },
  service: { title: 'Services', View: Instances },
} as const;
const kindNames = Object.keys(viewsByKind) as KitKind[];

export function KitScreen(): VNode {
  const readable = currentUser.value?.readable;
  return (
    <>
      <Heading title="Kit" description="Events, followers, tasks, schedules and services of kvorum/kit." />
      {readable ? <KitBrowser readable={readable} /> : <p class="loading">Loading…</p>}
    </>
  );
}

function KitBrowser({ readable }: { readonly readable: readonly Span[] }): VNode {
  const items = useLoad((stop) => findKitItems(readable, stop), [readable], { pollIntervalMs: 30_000 });
  const { parameters } = route.value;
  const kind = kindNames.find((one) => one === parameters['kind']);
  const { prefix } = parameters;
  const selected = kind !== undefined && prefix ? { kind, prefix } : undefined;
  const summarized = items.data?.items.flatMap((item) => (item.kind === 'service' ? [] : [item.prefix])) ?? [];
  const View = selected && viewsByKind[selected.kind].View;
  const details = useReveal<HTMLDivElement>(selected?.prefix);
  const open = (field: (name: string) => string): void =>
    void (location.hash = linkTo('kit', { kind: field('kind'), prefix: parseKey(field('prefix')) }));
  return (
    <div class="split kit">
      <section class="card" aria-label="Found">
        <div class="list">
          <a href={linkTo('kit', {})} aria-current={selected === undefined}>
            Overview
          </a>
        </div>
        <LoadResultView result={items}>
          {(found) => kindNames.map((one) => <KitItemList kind={one} items={found.items} selected={selected} />)}
        </LoadResultView>
        {items.data?.more && <p class="muted">Some directories were not searched.</p>}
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
      <div class="stack" ref={details}>
        {selected && View ? (
          <View key={selected.kind + selected.prefix} prefix={selected.prefix} />
        ) : summarized.length > 0 ? (
          <Overview prefixes={summarized} />
        ) : (
          items.data && (
            <EmptyState title="No logs or task queues were found">
              Logs, task queues and services appear here once they have keys.
            </EmptyState>
          )
        )}
      </div>
    </div>
  );
}

function KitItemList(props: {
  readonly kind: KitKind;
  readonly items: readonly KitItem[];
  readonly selected: KitItem | undefined;
}): VNode {
  const { kind, items: found, selected } = props;
  const items = found.filter((item) => item.kind === kind);
  if (selected?.kind === kind && !items.some(({ prefix }) => prefix === selected.prefix)) items.push(selected);
  return (
    <div class="list">
      <h3>{viewsByKind[kind].title}</h3>
      {items.length === 0 && <span class="muted">None found</span>}
      {items.map(({ prefix }) => (
        <a href={linkTo('kit', { kind, prefix })} aria-current={kind === selected?.kind && prefix === selected.prefix}>
          {formatKey(prefix)}
        </a>
      ))}
    </div>
  );
}

function LogView({ prefix }: { readonly prefix: ByteString }): VNode {
  return (
    <>
      <Followers prefix={prefix} />
      <Events prefix={prefix} />
    </>
  );
}

function QueueView({ prefix }: { readonly prefix: ByteString }): VNode {
  const { id } = route.value.parameters;
  if (id) return <TaskPage key={id} prefix={prefix} id={id} />;
  return (
    <>
      <Schedules prefix={prefix} />
      <Tasks prefix={prefix} />
    </>
  );
}
