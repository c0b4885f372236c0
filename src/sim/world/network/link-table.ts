// Maps link ids to the open connections of one virtual process. Ids are never reused within a process.

import type { LinkId } from '../../../base/env.js';
import type { Connection, Endpoint } from './connection.js';

interface Link {
  readonly endpoint: Endpoint;
  readonly connection: Connection;
  /** Whether the link connects two nodes. */
  readonly isPeerLink: boolean;
}

/** The open links of one process, by id. */
export class LinkTable {
  private readonly links = new Map<LinkId, Link>();
  private nextLinkId: LinkId = 1;

  allocateLinkId(): LinkId {
    return this.nextLinkId++;
  }

  add(endpoint: Endpoint, connection: Connection, isPeerLink: boolean): void {
    this.links.set(endpoint.link, { endpoint, connection, isPeerLink });
  }

  get(link: LinkId): Link | undefined {
    return this.links.get(link);
  }

  remove(link: LinkId): void {
    this.links.delete(link);
  }
}
