import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from './checkout.js';
import { code, page, pageHead, prose, table } from './markdown.js';

const PROTO = 'proto/raftmq/admin/v1/admin.proto';
const METHOD = /((?:^ *\/\/.*\n)*) *rpc (\w+)\((\w+)\) returns \((stream )?(\w+)\);/gm;

export function adminApiPage(): string {
  const proto = readFileSync(join(CHECKOUT, PROTO), 'utf8');
  const methods = [...proto.matchAll(METHOD)].map(
    ([, comment, name, request, stream, response]) => {
      if (comment === '') throw new Error(`${PROTO}: add a comment that describes ${name}`);
      const description = prose(comment!.replace(/\s*\/\/\s*/g, ' ').trim());
      if (request === `${name}Request` && stream === undefined && response === `${name}Response`)
        return [code(name!), description];
      const types = `${code(request!)} → ${stream === undefined ? '' : 'stream of '}${code(response!)}`;
      return [code(name!), `${description}<br>${types}`];
    },
  );
  return page(
    pageHead('Admin API', PROTO),
    `Every broker serves the gRPC service \`raftmq.admin.v1.Admin\` on its client port. A call concerns one broker group. Followers forward calls to the leader, except those that concern "this replica".`,
    `From Node.js, use [\`AdminClient\`](client-api/index.md), which calls all broker groups for you. For another language, generate a client from [\`${PROTO}\`](../../${PROTO}), which also describes the fields of each request and response. A failure is an \`AdminResult\` with an [error code](errors.md) and a message; 20000 means success.`,
    '## Methods',
    'A method such as `ListTopics` takes a `ListTopicsRequest` and returns a `ListTopicsResponse`, unless its row names other types.',
    table(['Method', 'Description'], methods),
  );
}
