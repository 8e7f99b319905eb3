import { VERSION } from '@raftmq/base';
import { type AnyRoute, routes } from '@raftmq/console';
import { Type } from '@sinclair/typebox';
import { code, page, pageHead, prose, table } from './markdown.js';
import {
  REF_PREFIX,
  type ResponseSchemas,
  responseSchemas,
  type Schema,
} from './response-schemas.js';

const INTRO = `The [console](../operate/console.md) serves a JSON API below \`/api/v1\`. The web pages use only this API. With \`raftmq dev\` running, you can send, receive and acknowledge a message with curl 7.82 or newer:

\`\`\`sh
API=http://127.0.0.1:8080/api/v1
curl -fsS $API/topics/orders/messages --json '{"body": "hello", "keys": ["order-42"]}'
curl -fsS $API/groups/billing/receive --json '{"topic": "orders"}' | tee received.json
RECEIPT=$(sed 's/.*"receipt":"\\([^"]*\\)".*/\\1/' received.json)
curl -fsS $API/groups/billing/ack --json "{\\"receipts\\": [\\"$RECEIPT\\"]}"
\`\`\`

Each of these requests opens its own connection to the brokers. For throughput, use an [SDK](compatibility.md).

This page describes the requests, and names the fields of the responses. The [OpenAPI document](../../packages/console/openapi.json) has the type and the meaning of each response field. You can also generate a client from it.

## Conventions

- **Authentication.** If the cluster enforces authentication, add \`-u USER\` to curl (HTTP Basic). Each request has the [permissions](permissions.md) of that user.
- **Requests.** A body is a JSON object with \`Content-Type: application/json\`, of at most 6 MiB (22 MiB to send a message). While the requests in flight have 64 MiB of bodies, the console refuses further large bodies with status 429. An unknown field or query parameter is an error. Percent-encode the names in a path: \`%DLQ%billing\` becomes \`%25DLQ%25billing\`.
- **Dry runs.** A route that destroys something takes \`?dryRun=true\`. It then changes nothing, and responds with a preview.
- **Values.** An unknown value is \`null\`, unless the field says otherwise. Times are Unix milliseconds. Message bodies are strings and are never parsed, so a 64-bit number in a body keeps every digit.
- **Freshness.** Some lists can be a few seconds old. The console stops reusing its responses after every change that it handles.

## Errors

A failed request has a status of 400 or above, and this body:

\`\`\`json
{ "error": { "code": "TOPIC_NOT_FOUND", "message": "...", "retryable": false } }
\`\`\`

\`code\` is an [error code of the cluster](errors.md), or one of these:`;

const ERRORS = [
  ['401', 'LOGIN_REQUIRED', 'The request has no credentials, or its session has ended.'],
  ['401', 'LOGIN_FAILED', 'The user name or the password is wrong, or the user is disabled.'],
  ['403', 'FORBIDDEN', 'The user lacks a permission. The message names it.'],
  ['403', 'READ_ONLY', 'The console was started with `--read-only`.'],
  [
    '403',
    'LOOPBACK_ONLY',
    'The cluster does not enforce authentication, and the console is open to other machines.',
  ],
  ['403', 'HOST_NOT_ALLOWED', 'The host name in the URL is not an `--allowed-host`.'],
  ['403', 'CROSS_ORIGIN', 'A page of another origin sent the request.'],
  ['404', 'NOT_FOUND', 'The route or the resource does not exist.'],
  ['415', 'UNSUPPORTED_MEDIA_TYPE', 'The body is not marked as JSON.'],
  ['429', 'TOO_MANY_LOGINS', 'Too many logins have failed. Wait for up to a minute.'],
  ['502', 'TRANSACTION_UNDECIDED', 'A half message is stored, but its commit or rollback failed.'],
] as const;

const DRY_RUN = Type.Optional(
  Type.Boolean({ description: 'Changes nothing, and responds with a preview.' }),
);

let derived: ResponseSchemas | undefined;
const schemas = (): ResponseSchemas => (derived ??= responseSchemas());

function operations() {
  return Object.entries<AnyRoute>(routes).map(([key, route]) => {
    const [method, path] = key.split(' ') as [string, string];
    const query = { ...route.query, ...(route.preview && { dryRun: DRY_RUN }) };
    const [params, queries, body] = [route.params, query, route.body].map(
      (properties) => Type.Object(properties ?? {}) as Schema,
    ) as [Schema, Schema, Schema];
    return { ...route, method, path, params, query: queries, body, ...schemas().routes.get(key)! };
  });
}

type Operation = ReturnType<typeof operations>[number];

const fieldsOf = (schema: Schema): [string, Schema][] => Object.entries(schema.properties ?? {});

function typeText(schema: Schema): string {
  if (schema.$ref !== undefined) {
    const name = schema.$ref.slice(REF_PREFIX.length);
    return `[${name}](#${name.toLowerCase()})`;
  }
  if (schema.enum !== undefined) return schema.enum.map((word) => code(String(word))).join(', ');
  if ('const' in schema) return code(String(schema.const));
  if (schema.anyOf !== undefined) return [...new Set(schema.anyOf.map(typeText))].join(' or ');
  if (schema.items !== undefined) return `array of ${typeText(schema.items)}`;
  const values = schema.additionalProperties ?? Object.values(schema.patternProperties ?? {})[0];
  if (values !== undefined && values !== false) return `map of ${typeText(values)}`;
  if (schema.minimum !== undefined && schema.maximum !== undefined)
    return `${schema.type}, ${schema.minimum} to ${schema.maximum}`;
  return schema.contentEncoding === 'base64' ? 'Base64 string' : (schema.type ?? 'any');
}

/** One row per field; the fields of an object without a name follow it, as `outer.inner`. */
function rowsOf(schema: Schema, prefix = ''): string[][] {
  if (schema.items !== undefined) return rowsOf(schema.items, prefix.replace(/\.$/, '[].'));
  if (schema.anyOf !== undefined) return schema.anyOf.flatMap((one) => rowsOf(one, prefix));
  return fieldsOf(schema).flatMap(([name, field]) => {
    const optional = schema.required?.includes(name) === true ? '' : ', optional';
    const fallback = 'default' in field ? ` Default: ${code(String(field.default))}.` : '';
    const text = `${prose(field.description ?? '')}${fallback}`.trim();
    return [
      [code(prefix + name), typeText(field) + optional, text],
      ...rowsOf(field, `${prefix}${name}.`),
    ];
  });
}

/** The route whose table has the fields of a nested object, by the rows of those fields. */
type Described = Map<string, string>;

function fieldTable(
  heading: string,
  schema: Schema,
  route: string,
  described: Described,
): string[] {
  const rows = fieldsOf(schema).flatMap(([name, field]) => {
    const [own, ...inner] = rowsOf({ ...schema, properties: { [name]: field } });
    const key = JSON.stringify(inner);
    const first = described.get(key);
    if (inner.length > 0 && first !== undefined)
      return [[own![0]!, own![1]!, `${own![2]!} Its fields are as in ${first}.`.trim()]];
    described.set(key, route);
    return [own!, ...inner];
  });
  return rows.length === 0 ? [] : [table([heading, 'Type', 'Description'], rows)];
}

/** The names of the fields, each with the named types that it contains. */
function fieldList(schema: Schema, prefix = ''): string[] {
  if (schema.items !== undefined) return fieldList(schema.items, prefix.replace(/\.$/, '[].'));
  if (schema.anyOf !== undefined)
    return [...new Set(schema.anyOf.flatMap((one) => fieldList(one, prefix)))];
  return fieldsOf(schema).flatMap(([name, field]) => {
    const inner = fieldList(field, `${prefix}${name}.`);
    if (inner.length > 0) return inner;
    const type = typeText(field);
    return [code(prefix + name) + (type.includes('](#') ? ` (${type})` : '')];
  });
}

function result(heading: string, schema: Schema): string {
  const fields = fieldList(schema).join(', ');
  if (fields !== '') return `${heading}: ${fields}`;
  return `${heading}: ${schema.properties === undefined ? typeText(schema) : '`{}`'}`;
}

function section(operation: Operation, described: Described): string[] {
  const { method, path, summary, description = '', example, query, preview } = operation;
  const parameters = Object.fromEntries(fieldsOf(query).filter(([name]) => name !== 'dryRun'));
  const route = code(`${method} ${path}`);
  const url = `$API${path.replace(/:(\w+)/g, (_, name: string) => name.toUpperCase())}`;
  const verb = method === 'POST' ? '' : `-X ${method} `;
  const curl = `curl ${verb}${url} --json '${JSON.stringify(example)}'`;
  return [
    `### ${route}`,
    prose(`${summary} ${description}`.trim()),
    ...(example === undefined ? [] : [`\`\`\`sh\n${curl}\n\`\`\``]),
    ...fieldTable('Query parameter', { ...query, properties: parameters }, route, described),
    ...fieldTable('Request field', operation.body, route, described),
    result('Response', operation.response),
    ...(preview === null ? [] : [result('With `?dryRun=true`', preview)]),
  ];
}

export function httpApiPage(): string {
  const all = operations();
  const described: Described = new Map();
  return page(
    pageHead('HTTP API', 'the routes of the console'),
    INTRO,
    table(
      ['Status', 'Code', 'Meaning'],
      ERRORS.map(([status, name, text]) => [status, code(name), text]),
    ),
    ...[...new Set(all.map(({ area }) => area))].flatMap((area) => [
      `## ${area}`,
      ...all
        .filter((operation) => operation.area === area)
        .flatMap((operation) => section(operation, described)),
    ]),
    '## Types',
    ...Object.entries(schemas().types)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .flatMap(([name, schema]) => [
        `### ${name}`,
        ...(schema.description === undefined ? [] : [prose(schema.description)]),
        result('Fields', schema),
      ]),
  );
}

function openApiOperation(operation: Operation): object {
  const { summary, description, area, params, query, body, example, response, preview } = operation;
  const json = (schema: Schema, more = {}): object => ({
    content: { 'application/json': { schema, ...more } },
  });
  const parameters = (place: string, { required = [], ...all }: Schema): object[] =>
    fieldsOf(all).map(([name, schema]) => ({
      name,
      in: place,
      required: required.includes(name),
      schema,
    }));
  return {
    summary,
    description,
    tags: [area],
    parameters: [...parameters('path', params), ...parameters('query', query)],
    ...(fieldsOf(body).length > 0 && {
      requestBody: { required: body.required !== undefined, ...json(body, { example }) },
    }),
    responses: {
      200: {
        description: 'Success.',
        ...json(preview === null ? response : { anyOf: [response, preview] }),
      },
      default: { $ref: '#/components/responses/Error' },
    },
  };
}

export function openApiDocument(): string {
  const paths: Record<string, Record<string, object>> = {};
  for (const operation of operations()) {
    const path = (paths[operation.path.replace(/:(\w+)/g, '{$1}')] ??= {});
    path[operation.method.toLowerCase()] = openApiOperation(operation);
  }
  const { types, error } = schemas();
  const document = {
    openapi: '3.1.0',
    info: { title: 'RaftMQ HTTP API', version: VERSION },
    servers: [{ url: 'http://127.0.0.1:8080/api/v1' }],
    security: [{ basic: [] }, {}],
    paths,
    components: {
      securitySchemes: { basic: { type: 'http', scheme: 'basic' } },
      responses: {
        Error: { description: 'A failure.', content: { 'application/json': { schema: error } } },
      },
      schemas: types,
    },
  };
  return `${JSON.stringify(document, null, 1)}\n`;
}
