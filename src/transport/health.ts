// A separate plain HTTP listener for health probes, which have no client certificate. It serves only the
// routes it is given.

import { createServer, type Server } from 'node:http';
import type { Socket } from 'node:net';
import { HttpDispatcher, type HttpRoutes } from './http.js';
import type { TransportLimits } from './limits.js';
import { listenOn, type BindOptions } from './bind.js';

/** Probes need few connections. Above this limit the oldest one is closed. */
const connectionsMax = 64;

export interface HealthOptions extends BindOptions {
  readonly routes: HttpRoutes;
  readonly limits: Pick<TransportLimits, 'httpTimeoutMs' | 'httpBodyBytesMax'>;
}

export class HealthListener {
  private readonly server: Server;

  private constructor(server: Server) {
    this.server = server;
  }

  /** Rejects with `CONFIG`, naming the address and a remedy, if it cannot be bound. */
  static async open(options: HealthOptions): Promise<HealthListener> {
    const { routes, limits, report } = options;
    const { httpTimeoutMs: timeoutMs, httpBodyBytesMax: bodyBytesMax } = limits;
    const server = createServer({
      requestTimeout: timeoutMs,
      headersTimeout: timeoutMs,
      // How often Node checks the two timeouts above.
      connectionsCheckingInterval: timeoutMs / 2,
    });
    const open = new Set<Socket>();
    server.on('connection', (socket) => {
      open.add(socket);
      socket.once('close', () => open.delete(socket));
      const [oldest] = open;
      if (open.size > connectionsMax) oldest?.destroy();
    });
    const dispatcher = new HttpDispatcher({ routes, report, bodyBytesMax, timeoutMs });
    server.on('request', (request, response) => dispatcher.dispatch(request, response));
    await listenOn(server, options);
    return new HealthListener(server);
  }

  close(): Promise<void> {
    this.server.closeAllConnections();
    return new Promise((resolve) => this.server.close(() => resolve()));
  }
}
