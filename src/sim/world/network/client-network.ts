// A simulated `ClientNetwork` (src/client/engine/env.ts). It opens links for one client process, and notifies
// it when they open or close.

import type { LinkId } from '../../../base/env.js';
import type { ClientNetwork, ClientNetworkHandler } from '../../../client/engine/env.js';
import { LinkTable } from './link-table.js';
import type { Endpoint } from './connection.js';
import { connectTimeoutUs, type VirtualNetwork } from './network.js';
import type { VirtualProcess } from '../machine/process.js';

export class VirtualClientNetwork implements ClientNetwork {
  private readonly virtualNetwork: VirtualNetwork;
  private readonly process: VirtualProcess;
  private readonly handler: () => ClientNetworkHandler;
  private readonly linkTable = new LinkTable();
  /** Links that are still connecting. Closing one removes it from this set. */
  private readonly connectingLinks = new Set<LinkId>();

  constructor(virtualNetwork: VirtualNetwork, process: VirtualProcess, handler: () => ClientNetworkHandler) {
    this.virtualNetwork = virtualNetwork;
    this.process = process;
    this.handler = handler;
  }

  open(address: string): LinkId {
    const { virtualNetwork, process } = this;
    const link = this.linkTable.allocateLinkId();
    this.connectingLinks.add(link);
    virtualNetwork.scheduler.schedule(2 * virtualNetwork.latencyUs(), 'link', process, () => {
      if (!this.connectingLinks.has(link)) return;
      const found = virtualNetwork.probe(process.name, address);
      if (found === 'silent') {
        virtualNetwork.scheduler.schedule(connectTimeoutUs, 'link', process, () => this.failConnect(link, 'ETIMEDOUT'));
      } else if (found === 'refused') {
        this.failConnect(link, 'ECONNREFUSED');
      } else {
        this.connectingLinks.delete(link);
        const endpoint = this.createEndpoint(link);
        this.linkTable.add(endpoint, virtualNetwork.connect('tcp', endpoint, found, 'client'), false);
        this.handler().onOpen(link);
      }
    });
    return link;
  }

  send(link: LinkId, message: Uint8Array): boolean {
    this.virtualNetwork.clientTap?.(this.process.name, message);
    const entry = this.linkTable.get(link);
    return entry !== undefined && this.process.canCauseSideEffects && entry.connection.send(entry.endpoint, message);
  }

  bufferedBytes(link: LinkId): number {
    const entry = this.linkTable.get(link);
    return entry === undefined ? 0 : entry.connection.bufferedBytes(entry.endpoint);
  }

  close(link: LinkId, _reason: string): void {
    this.connectingLinks.delete(link);
    const entry = this.linkTable.get(link);
    if (entry === undefined) return;
    this.linkTable.remove(link);
    entry.connection.close(entry.endpoint);
  }

  private createEndpoint(link: LinkId): Endpoint {
    return {
      hostName: this.process.name,
      process: this.process,
      link,
      isOpen: true,
      onMessage: (message) => this.handler().onMessage(link, message),
      onClosed: () => {
        this.linkTable.remove(link);
        this.handler().onClosed(link, 'connection lost');
      },
    };
  }

  private failConnect(link: LinkId, reason: string): void {
    if (this.connectingLinks.delete(link)) this.handler().onClosed(link, reason);
  }
}
