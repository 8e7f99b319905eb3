import { expect, test } from '@jest/globals';
import { parse } from 'yaml';
import { configurationOf, withAddresses } from './host-files.js';
import { planHosts, planReplacement } from './layout.js';

const hosts = planHosts([], ['a', 'b', 'c'], 'broker-a');
const before = { context: 'prod', image: null, altNames: ['lb'], hosts };
const layout = planReplacement(before, hosts[2]!, 'd');
const namesrvAddr = ['a:9876', 'b:9876', 'd:9876'];

/** The files of a host, with edits of the operator. */
const edited = (index: number) => (name: string) =>
  configurationOf(before, hosts[index]!)[name] +
  (name === 'broker.yaml' ? '# a week\nretentionMs: 7d\n' : '');

test('a new host inherits the settings of the lost one, with its own address', () => {
  const files = withAddresses(layout, layout.hosts[2]!, edited(2), 'c');
  const fresh = configurationOf(layout, layout.hosts[2]!);
  expect(parse(files['broker.yaml']!)).toEqual({
    ...parse(fresh['broker.yaml']!),
    retentionMs: '7d',
  });
  expect(parse(files['broker.yaml']!)).toMatchObject({
    nodeId: 2,
    join: true,
    internalHost: 'd',
    namesrvAddr,
  });
  expect(files['console.env']).toBe(fresh['console.env']);
});

test('the other hosts join, use the new NameServer, and keep their comments', () => {
  const files = withAddresses(layout, layout.hosts[0]!, edited(0));
  expect(parse(files['broker.yaml']!)).toMatchObject({
    join: true,
    namesrvAddr,
    retentionMs: '7d',
  });
  expect(files['broker.yaml']).toContain('# a week');
  expect(files['broker.yaml']).not.toContain('peers');
  expect(withAddresses(layout, layout.hosts[0]!, (name) => files[name] ?? '')).toEqual(files);
});

test('the new address must be unused', () => {
  expect(() => planReplacement(before, hosts[2]!, 'a')).toThrow('the host a twice');
});
