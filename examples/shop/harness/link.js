// A TCP proxy on a free loopback port that stands for the network between two processes.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

export class Link {
  #cuts = 0;
  #sockets = new Set();
  #server = createServer({ noDelay: true }, (socket) => this.#accept(socket));

  /** `from` is the name of the dialing side, and `to` is a `Child`. */
  static async open(from, to) {
    const link = Object.assign(new Link(), { from, to });
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    link.address = `127.0.0.1:${link.#server.address().port}`;
    return link;
  }

  /** Drops all bytes silently, so both sides find out only through their timeouts. */
  cut() {
    this.#cuts++;
  }

  /** Ends one cut. The connections have lost bytes, so they are closed. */
  heal() {
    this.#cuts--;
    for (const socket of this.#sockets) socket.destroy();
  }

  close() {
    this.#server.close();
  }

  #accept(inbound) {
    if (this.to.port === undefined) return void inbound.destroy();
    const outbound = connect({ host: '127.0.0.1', port: this.to.port, noDelay: true });
    this.#forward(inbound, outbound);
    this.#forward(outbound, inbound);
  }

  #forward(source, target) {
    this.#sockets.add(source);
    source.on('data', (bytes) => {
      if (this.#cuts === 0 && !target.write(bytes)) source.pause();
    });
    target.on('drain', () => source.resume());
    source.on('error', () => target.destroy());
    source.on('close', () => {
      this.#sockets.delete(source);
      target.destroySoon();
    });
  }
}
