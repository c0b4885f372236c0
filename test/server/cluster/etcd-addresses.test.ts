// The address that etcd's member list gives for a member.

import { expect, test } from 'vitest';
import { findOwnEtcdEndpoint, resolveEtcdAddress } from '../../../src/server/cluster/etcd-addresses.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import type { EtcdConfig } from '../../../src/server/config/etcd.js';
import type { EtcdEndpoint } from '../../../src/wire/peers/frames.js';

const own = { nodeId: 'n1', address: 'a:7401' };

function listedAddress(config: EtcdConfig, listen: string, member = own, announced?: EtcdEndpoint): string | undefined {
  const findEndpoint = (nodeId: string) =>
    nodeId === own.nodeId ? findOwnEtcdEndpoint(config, own, listen) : announced;
  return resolveEtcdAddress({ config, own, findEndpoint }, member);
}

test.for<[EtcdConfig, listen: string, expected: string | undefined]>([
  [{}, 'a:7401', 'a:7401'],
  [{ listen: ':2379' }, 'a:7401', 'a:2379'],
  [{ listen: ':2379' }, '10.0.0.1:7401', 'a:2379'],
  [{ listen: '0.0.0.0:2379' }, 'a:7401', 'a:2379'],
  [{ listen: '[::]:2379' }, 'a:7401', 'a:2379'],
  [{ listen: 'b:2379' }, 'a:7401', 'b:2379'],
  [{ listen: 'bücher:2379' }, 'a:7401', 'a:7401'],
  [{ listen: '127.0.0.1:2379' }, 'a:7401', 'a:7401'],
  [{ listen: ':2379' }, '0.0.0.0:7000', 'a:7401'],
  [{ listen: ':2379', advertise: ':32379' }, '0.0.0.0:7000', 'a:32379'],
  [{ advertise: 'outside:1' }, 'a:7401', 'outside:1'],
  [{ listen: ':2379', advertise: { n1: 'outside:1' } }, 'a:7401', 'outside:1'],
  [{ listen: ':2379', advertise: { n2: 'outside:2' } }, 'a:7401', 'a:2379'],
  [{ enabled: false, listen: ':2379' }, 'a:7401', undefined],
])('a node with %j that binds %s is listed at %s', ([config, listen, expected]) => {
  expect(listedAddress(config, listen)).toBe(expected);
});

const olderRelease = { isEnabled: true, address: undefined };

test.for<[EtcdConfig, address: string, announced: EtcdEndpoint | undefined, expected: string]>([
  [{ listen: ':2379' }, '[fd00::2]:7401', { isEnabled: true, address: ':1' }, '[fd00::2]:1'],
  [{ advertise: { constructor: 'stale:1' } }, 'b:7401', { isEnabled: true, address: 'c:2' }, 'c:2'],
  [{ listen: ':2379' }, 'b:7401', olderRelease, 'b:7401'],
  [{ advertise: { constructor: 'outside:2' } }, 'b:7401', olderRelease, 'outside:2'],
  [{ listen: ':2379' }, 'b:7401', undefined, 'b:2379'],
  [{ listen: ':2379' }, 'a:7402', undefined, 'a:7402'],
  [{ listen: 'a:2379' }, 'b:7401', undefined, 'b:7401'],
  [{ advertise: {} }, 'b:7401', undefined, 'b:7401'],
])('with %j, a peer at %s that has announced %j is listed at %s', ([config, address, announced, expected]) => {
  expect(listedAddress(config, own.address, { nodeId: 'constructor', address }, announced)).toBe(expected);
});

test('a cluster file with a mistyped name in etcd.advertise is rejected', () => {
  const members = ['n1', 'n2'].map((id) => ({ id, address: `${id}:7401` }));
  const parse = (...names: string[]) => {
    const advertise = Object.fromEntries(names.map((name) => [name, 'outside:1']));
    return Object.keys(parseClusterConfig({ members, etcd: { advertise } }, 'file').etcd?.advertise ?? {});
  };
  expect(() => parse('n1', 'N2')).toThrow(
    'file: etcd.advertise names "N2", which is not in members, and has no address for n2;',
  );
  expect(parse('n1')).toEqual(['n1']);
  expect(parse('n1', 'n2', 'joins-later')).toEqual(['n1', 'n2', 'joins-later']);
});
