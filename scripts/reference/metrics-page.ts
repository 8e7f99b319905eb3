import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { CHECKOUT } from './checkout.js';
import { code, page, pageHead, prose, table } from './markdown.js';
import { OMITTED_METRICS } from './rocketmq-metrics.js';

export const METRIC_NAME = /^(raftmq|rocketmq)_[a-z0-9_]+$/;

/** A metric belongs to the first section whose pattern matches its name. */
const SECTIONS: readonly (readonly [title: string, names: RegExp, intro?: string])[] = [
  [
    'Metrics with RocketMQ names',
    /^rocketmq_/,
    [
      'These have the names and labels of Apache RocketMQ 5.5.1, so existing dashboards, alerts and autoscalers can use them. Each also has the labels `cluster`, `node_type` and `node_id`, which is the name of the broker group. The differences are:',
      '',
      '- A delayed or transactional message counts once, under its own topic. RocketMQ also counts it under a system topic.',
      '- `is_retry` is `true` for the retry topic of a remoting group. The retries of gRPC and POP consumers stay in their queue, and count with `is_retry="false"`.',
      '- A new leader reads the topics of about 100,000 pending delayed messages. `rocketmq_timing_messages` has the others under the empty `topic`.',
      '- A group keeps its lag when its last consumer stops.',
      '- A metric has about 20,000 series at most. Beyond that, a counter uses the empty `topic`, and further consumer groups have no lag series.',
    ].join('\n'),
  ],
  ['Requests and connections', /^raftmq_(rpc|api|forward|traffic|tls)_/],
  [
    'Remoting connections and access',
    /^raftmq_(remoting|access)_/,
    'NameServers export the metrics of connections and of denied requests too.',
  ],
  ['Users', /^raftmq_users(_|$)/],
  ['Audit log and quotas', /^raftmq_(audit|log_dropped|quota|share)_/],
  ['Replication', /^raftmq_(raft|clock|group_clock)_/],
  ['Sending', /^raftmq_(send|messages)_/],
  ['Consuming', /^raftmq_(delivery|dead|lite|offset|poll|pull|shared|consumer)_/],
  ['Storage and memory', /^raftmq_(store|state|index|disk|topic|memory)_/],
  ['Delayed messages', /^raftmq_timers?_/],
  ['Transactional messages', /^raftmq_transactions?_/],
  ['NameServer', /^raftmq_namesrv_/],
  ['Witness', /^raftmq_witness_/, '`raftmq witness` exports these.'],
  ['Mirror', /^raftmq_mirror_/, '`raftmq mirror` exports these with `--metrics-port`.'],
  ['Console', /^raftmq_console_/, '`raftmq console` exports these at `/metrics` on its own port.'],
  ['Other broker metrics', /./],
];

/** Every metric with a RocketMQ name has these, so its section names them once. */
const NODE_LABELS = ['cluster', 'node_type', 'node_id'];

interface Metric {
  readonly name: string;
  readonly kind: string;
  readonly help: string;
  readonly labels: readonly string[];
}

/** The strings in an expression of literals, arrays, `+` and constants of the same file. */
function stringsOf(node: ts.Node | undefined): string[] {
  if (node === undefined) return [];
  if (ts.isStringLiteralLike(node)) return [node.text];
  if (ts.isArrayLiteralExpression(node)) return node.elements.flatMap(stringsOf);
  if (ts.isAsExpression(node) || ts.isSpreadElement(node)) return stringsOf(node.expression);
  if (ts.isBinaryExpression(node)) return [[node.left, node.right].flatMap(stringsOf).join('')];
  const constant = nodesOf(node.getSourceFile())
    .filter(ts.isVariableDeclaration)
    .find(({ name }) => name.getText() === node.getText());
  if (constant?.initializer !== undefined) return stringsOf(constant.initializer);
  const { fileName } = node.getSourceFile();
  throw new Error(`${fileName}: write this part of a metric as a literal: ${node.getText()}`);
}

function nodesOf(root: ts.Node): ts.Node[] {
  const nodes = [root];
  for (const node of nodes) ts.forEachChild(node, (child) => void nodes.push(child));
  return nodes;
}

/** The label names of the `withLabels({ name: value }, [...])` around a metric. */
function constantLabels(metric: ts.Node): string[] {
  const call = (ts.isSpreadElement(metric.parent) ? metric.parent : metric).parent.parent;
  if (!ts.isCallExpression(call) || call.expression.getText() !== 'withLabels') return [];
  const labels = call.arguments[0]!;
  if (ts.isObjectLiteralExpression(labels))
    return [...constantLabels(call), ...labels.properties.map(({ name }) => name!.getText())];
  throw new Error(
    `${call.getSourceFile().fileName}: write these labels as a literal: ${labels.getText()}`,
  );
}

/** The call `counterMetrics(TABLE, probe)` for a row of a `CounterTable` in the same file. */
function readerOfRow(row: ts.Node): ts.Node | undefined {
  const table = ts.findAncestor(row, ts.isVariableDeclaration)?.name.getText();
  return nodesOf(row.getSourceFile())
    .filter(ts.isCallExpression)
    .find((call) => call.getText().startsWith(`counterMetrics(${table},`));
}

/** Reads `counter(name, help, read, labels)`, a row of a `CounterTable`, and `{ name, help, kind, labels }`. */
function metricAt({ text: name, parent }: ts.StringLiteral): Metric[] {
  if (
    ts.isCallExpression(parent) &&
    /^(counter|gauge|histogram)$/.test(parent.expression.getText())
  ) {
    const [, help, , labels] = parent.arguments;
    const kind = parent.expression.getText();
    return [
      {
        name,
        kind,
        help: stringsOf(help).join(''),
        labels: [...constantLabels(parent), ...stringsOf(labels)],
      },
    ];
  }
  const reader = ts.isArrayLiteralExpression(parent) ? readerOfRow(parent) : undefined;
  if (reader !== undefined)
    return [{ name, kind: 'counter', help: stringsOf(parent)[1]!, labels: constantLabels(reader) }];
  if (!ts.isPropertyAssignment(parent) || parent.name.getText() !== 'name') return [];
  const field = (key: string): string[] =>
    stringsOf(
      parent.parent.properties.filter(ts.isPropertyAssignment).find((p) => p.name.getText() === key)
        ?.initializer,
    );
  return [
    { name, kind: field('kind').join(''), help: field('help').join(''), labels: field('labels') },
  ];
}

/** Every metric that the sources define, by name. Labels are known only there, not in a scrape. */
export function definedMetrics(): Metric[] {
  const packages = join(CHECKOUT, 'packages');
  return readdirSync(packages)
    .flatMap((name) => {
      const folder = join(packages, name, 'src');
      return readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((path) => path.endsWith('.ts') && !/\.test\.ts$|testing/.test(path))
        .map((path) => join(folder, path));
    })
    .flatMap((path) => {
      const text = readFileSync(path, 'utf8');
      if (!/'(raftmq|rocketmq)_/.test(text)) return [];
      return nodesOf(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true))
        .filter(ts.isStringLiteral)
        .filter((literal) => METRIC_NAME.test(literal.text))
        .flatMap(metricAt);
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

function rowOf({ name, kind, help, labels }: Metric): string[] {
  const own = labels.filter(
    (label) => !name.startsWith('rocketmq_') || !NODE_LABELS.includes(label),
  );
  const list = own.length === 0 ? '' : ` Labels: ${own.map(code).join(', ')}.`;
  return [code(name), `${prose(help)}<br>Type: ${kind}.${list}`];
}

export function metricsPage(): string {
  const metrics = definedMetrics();
  const sectionOf = ({ name }: Metric) => SECTIONS.find(([, names]) => names.test(name));
  return page(
    pageHead('Metrics', 'the metric definitions'),
    'Every broker and NameServer serves Prometheus metrics at `/metrics` on its `metricsPort`. Besides the metrics below, each exports the standard `process_*` and `nodejs_*` metrics. [Monitoring](../operate/monitoring.md) explains which ones to alert on.',
    ...SECTIONS.flatMap((section) => [
      `## ${section[0]}`,
      ...(section[2] === undefined ? [] : [section[2]]),
      table(
        ['Metric', 'Description'],
        metrics.filter((metric) => sectionOf(metric) === section).map(rowOf),
      ),
    ]),
    '## Metrics that only RocketMQ has',
    table(
      ['Metric', 'Reason'],
      OMITTED_METRICS.map(([names, reason]) => [names.map(code).join('<br>'), reason]),
    ),
  );
}
