// Serves queries and mutations at /graphql, and subscriptions as server-sent events at /graphql/stream.
//
//   node server.js [PORT]

import { once } from 'node:events';
import { createServer } from 'node:http';
import { parse, subscribe, validate } from 'graphql';
import { createHandler } from 'graphql-http/lib/use/http';
import { connect } from 'kvorum';
import { resolvers, schema } from './schema.js';

const bodyBytesMax = 16_384;
const rootValueFor = resolvers(await connect());

async function stream(query, response) {
  const closed = new AbortController();
  const { signal } = closed;
  response.on('close', () => closed.abort());
  const refuse = (errors) =>
    response.writeHead(400, { 'content-type': 'application/json' }).end(JSON.stringify({ errors }));
  const format = (event, data) => `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
  try {
    const document = parse(query);
    const errors = validate(schema, document);
    if (errors.length > 0) return refuse(errors);
    if (document.definitions.some(({ operation }) => operation && operation !== 'subscription')) {
      return refuse([{ message: 'send queries and mutations to /graphql' }]);
    }
    const results = await subscribe({ schema, document, rootValue: rootValueFor(signal) });
    if (results.errors) return refuse(results.errors);
    response.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8' }).flushHeaders();
    for await (const result of results) {
      if (!response.write(format('next', result))) await once(response, 'drain', { signal });
      // A later cursor would lead the subscriber past the orders that it has not received.
      if (result.errors) return response.end();
    }
  } catch ({ message }) {
    if (response.headersSent) response.end(format('next', { errors: [{ message }] }));
    else refuse([{ message }]);
  }
}

const server = createServer((request, response) => {
  const url = URL.parse(request.url, 'http://localhost');
  if (request.headers['transfer-encoding'] || Number(request.headers['content-length']) > bodyBytesMax) {
    response.writeHead(413).end(`the request needs a Content-Length of at most ${bodyBytesMax} bytes\n`);
  } else if (url?.pathname === '/graphql') {
    void createHandler({ schema, rootValue: rootValueFor() })(request, response);
  } else if (url?.pathname === '/graphql/stream') {
    void stream(url.searchParams.get('query') ?? '', response);
  } else {
    response.writeHead(404).end();
  }
});
await once(server.listen(Number(process.argv[2] ?? 4000), '127.0.0.1'), 'listening');
console.log(`listening on http://127.0.0.1:${server.address().port}/graphql`);
