// Parses a node's response to `/metrics`.

/** The series of one scrape. A metric that the node's version lacks has no series. */
export class MetricSamples {
  /** By metric name, then by the value of the first label, which is empty if there is none. */
  private readonly seriesByMetric = new Map<string, Map<string, number>>();

  /** Lines that are not samples with a finite value are ignored. */
  constructor(text: string) {
    for (const line of text.split('\n')) {
      const [, name, label = '', value] = /^(\w+)(?:\{\w+="([^"]*)"[^}]*\})? (\S+)$/.exec(line) ?? [];
      if (name === undefined || !Number.isFinite(Number(value))) continue;
      const series = this.seriesByMetric.get(name) ?? new Map<string, number>();
      this.seriesByMetric.set(name, series.set(label, Number(value)));
    }
  }

  value(name: string, label = ''): number | undefined {
    return this.seriesByMetric.get(name)?.get(label);
  }

  series(name: string): [label: string, value: number][] {
    return [...(this.seriesByMetric.get(name) ?? [])];
  }
}
