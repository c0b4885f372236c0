// Groups the exports of each entry point by the task that they serve, for the API reference.

export interface Topic {
  readonly title: string;
  /** The exports that open the topic, in this order. */
  readonly leading: readonly string[];
  /** Selects its other exports. The first topic that matches takes an export. */
  readonly pattern: RegExp;
}

const topic = (title: string, leading: string, pattern: RegExp): Topic => ({
  title,
  leading: leading.split(' '),
  pattern,
});

export const topicsByEntryPoint: Readonly<Record<string, readonly Topic[]>> = {
  kvorum: [
    topic(
      'Put and get',
      'Keys Entry',
      /^(Put|PutOrCreate|Get|Update|Delete|Range|Count|Read|Write)(Options|Result|Selection)$|^(BytesLike|EntryRange|UpdateFunction|ConsistencyLevel|keyAfter|prefixEnd|makeEntry)$/,
    ),
    topic(
      'Connect to a cluster',
      'connect ConnectOptions Kvorum',
      /^(Connect|Client|Tls|Call|RequestTrace|KvorumClient)/,
    ),
    topic('Handle errors', 'KvorumError', /Error|^Outcome$/),
    topic('Run transactions', 'Transactions TransactionScope', /Transact|Step|^(Batch|Increment|Compare|Wanted)/),
    topic('Store typed values', 'Collections Collection', /Collection|Schema|Codec|^With/),
    topic('Find records by their fields', 'IndexedCollection IndexedCollectionScope', /Index|^Reindex/),
    topic('Watch for changes', 'Watches Watch', /^(Watch|Live|Changes)/),
    topic('Expire keys', 'Leases Lease', /^(Lease|Regist|KeyTtl|SetTtl|PutExpiry)/),
    topic('Lock, elect and queue', 'Locks Lock', /Lock|^(Lead|Term|Guard|Barrier|Queue|Job|Take)/),
    topic('Read and undo history', 'History', /^(History|Change|Diff|Undo)/),
    topic('Control access', 'Access', /Access|Token/),
    topic('Operate a cluster', 'Cluster Members', /^(Cluster|Node|Backup|Salvage)/),
  ],
  'kvorum/kit': [
    topic(
      'Run tasks and sagas',
      'task Task TaskContext Handle',
      /Task(?!s$|Wait)|^(Work|Start|Retry|Step|Undo|Confirm|DeadLetter|Inspect|ValuePreview|Queue|Discard|Skipped|Overdue|Group|Purge|Postpone|LimitChanges)/,
    ),
    topic('Wait and schedule', 'ReceiveOptions ScheduleOptions', /^(Send|MessageReport|Child|Schedule|TaskWait)/),
    topic(
      'Publish and follow events',
      'log Log',
      /Event|^(Log|Follow|Finish|Append|Blocked|On[A-Z]|ReadStream|Recorded|Subscription)/,
    ),
    topic('Apply a request once', 'once', /^Once/),
    topic('Limit rates', 'rateLimiter RateLimiter', /^(Rate|Take)/),
    topic('Discover services', 'service Service', /^(Service|Instance|Register|Discovery)/),
    topic('Migrate data', 'migrate', /^Migrat/),
    topic('Trace across services', 'setTracer', /^Trace/),
    topic('Shared by all parts', 'HandlerContext Running Fatal', /^(Close|Error|Spec|Value|Versioned)/),
  ],
  'kvorum/server': [
    topic('Start a node', 'startServer ServerOptions RunningServer', /^LogLevel$/),
    topic('Configure a cluster', 'loadClusterFile parseClusterConfig', /Config|Options|Access/),
    topic('Handle errors', 'KvorumError', /error|^Outcome$/i),
  ],
  'kvorum/testing': [
    topic('Search for bugs', 'explore ExploreWorld', /^(Explore|Service|Scenario|FaultKind|Partner)/),
    topic('Test a service', 'testCluster TestCluster', /^(Test|Wait|Skip|NodeView|KvorumClient)/),
    topic(
      'Check a history',
      'checkLinearizability',
      /^check|History|^(FinalState|Finding|SearchLimits|Linearizability|InvariantId)/,
    ),
  ],
};

/** Returns the names of each topic. Throws for an export that fits none. */
export function groupByTopic(entryPoint: string, names: readonly string[]): { title: string; names: string[] }[] {
  const topics = topicsByEntryPoint[entryPoint] ?? [];
  const groups = topics.map(({ title, leading }) => ({ title, names: [...leading] }));
  for (const name of names.filter((one) => !topics.some(({ leading }) => leading.includes(one)))) {
    const group = groups[topics.findIndex(({ pattern }) => pattern.test(name))];
    if (group === undefined) throw new Error(`${name} of ${entryPoint} has no topic; add it in api-topics.ts`);
    group.names.push(name);
  }
  return groups;
}
