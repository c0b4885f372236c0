// A table of bounded size that keeps the heaviest rows of an unbounded set.

/**
 * When the table has twice its capacity, the lighter half is dropped. A row that is used more often than once per
 * `capacity` new rows therefore stays, and a dropped row starts again from zero.
 */
export class TopTable<Row> {
  hasDroppedRows = false;
  private rowsById = new Map<string, Row>();
  private readonly capacity: number;
  private readonly weigh: (row: Row) => number;

  constructor(capacity: number, weigh: (row: Row) => number) {
    this.capacity = capacity;
    this.weigh = weigh;
  }

  get size(): number {
    return this.rowsById.size;
  }

  get(id: string): Row | undefined {
    return this.rowsById.get(id);
  }

  add(id: string, row: Row): Row {
    if (this.rowsById.size >= 2 * this.capacity) {
      this.rowsById = new Map(this.heaviestEntries(this.capacity));
      this.hasDroppedRows = true;
    }
    this.rowsById.set(id, row);
    return row;
  }

  /** The heaviest rows, heaviest first. */
  top(count: number): Row[] {
    return this.heaviestEntries(count).map(([, row]) => row);
  }

  private heaviestEntries(count: number): [string, Row][] {
    return [...this.rowsById].sort(([, one], [, other]) => this.weigh(other) - this.weigh(one)).slice(0, count);
  }
}
