// Logs in to kvorum with a service-account token that kube-apiserver issued.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { initialAccess, planNodes } from '../../e2e/closed-nodes.js';
import { temporaryDirectory } from '../../e2e/processes.js';
import type { KubeApiserver } from '../kube-apiserver.js';

const accounts = '/api/v1/namespaces/default/serviceaccounts';

export async function expectServiceAccountLogin(kube: KubeApiserver): Promise<void> {
  const issue = async (name: string, audience: string): Promise<string> => {
    await kube.request('POST', accounts, { metadata: { name } });
    const request = { spec: { audiences: [audience], expirationSeconds: 600 } };
    return (await kube.request<{ status: { token: string } }>('POST', `${accounts}/${name}/token`, request)).body.status
      .token;
  };
  const directory = temporaryDirectory();
  const [jwks, tokenFile] = [join(directory, 'jwks.json'), join(directory, 'token')];
  writeFileSync(jwks, JSON.stringify((await kube.request('GET', '/openid/v1/jwks')).body));
  const token = await issue('orders', 'kvorum');
  writeFileSync(tokenFile, token);
  const subjects = { 'system:serviceaccount:default:orders': 'orders' };
  const nodes = await planNodes(1, { jwt: { issuer: kube.url, audience: 'kvorum', jwks, subjects } });
  const { address } = await nodes.start(0, { initialAccess });

  const kv = await nodes.connect({ tokenFile });
  await kv.put('orders/1', 'paid');
  expect((await kv.access.whoami()).user).toBe('orders');
  const statuses = async (bearer: string): Promise<number[]> => {
    const headers = { authorization: `Bearer ${bearer}` };
    const body = JSON.stringify({ key: btoa('orders/1') });
    const responses = [
      await fetch(`http://${address}/v1/kv/orders/1`, { headers }),
      await fetch(`http://${address}/v3/kv/range`, { method: 'POST', headers, body }),
    ];
    return responses.map(({ status }) => status);
  };
  expect(await statuses(token)).toEqual([200, 200]);
  expect(await statuses(await issue('orders', 'vault'))).toEqual([401, 401]);
  expect(await statuses(await issue('billing', 'kvorum'))).toEqual([401, 401]);
}
