import { type LaneOptions } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { area, type Context, route } from '../route.js';

const CLOSE_WAIT_MS = 5_000;

const params = { lane: Type.String({ description: 'The consumer group of the canary.' }) };

const open = (
  { admin, params, body }: Context<{ lane: string }, unknown, Omit<LaneOptions, 'name'>>,
  dryRun: boolean,
) => admin.lanes.open({ name: params.lane, ...body, dryRun });

export const laneRoutes = area('Canary lanes', {
  'GET /lanes/:lane': route({
    summary: 'Compare the rates, failures and lag of a lane and of its consumer group.',
    params,
    cacheMs: 1_000,
    handle: ({ admin, params }) => admin.lanes.compare(params.lane),
  }),
  'PUT /lanes/:lane': route({
    summary: 'Open a lane, or change its rule.',
    description:
      'Set either `where` or `percent`. The rule applies to the messages that enter their queues from now on.',
    params,
    body: {
      group: Type.String({ description: 'The consumer group whose messages the lane shares.' }),
      where: Type.Optional(
        Type.String({ description: "An SQL92 condition on properties, such as `env = 'canary'`." }),
      ),
      percent: Type.Optional(
        Type.Integer({
          minimum: 1,
          maximum: 100,
          description: 'A part of the messages, by their first key, or else their ID.',
        }),
      ),
      unordered: Type.Optional(
        Type.Boolean({
          description:
            'Confirms that the group does not consume in order. Required if no member is running.',
        }),
      ),
    },
    example: { group: 'billing', percent: 5 },
    preview: (context) => open(context, true),
    handle: (context) => open(context, false),
  }),
  'POST /lanes/:lane/close': route({
    summary: 'Close a lane, and give its consumer group all that the lane has not consumed.',
    description:
      'If that takes more than 5 seconds, `state` is `closing`, and the brokers continue by themselves. You can repeat the request.',
    params,
    preview: ({ admin, params }) => admin.lanes.compare(params.lane),
    handle: ({ admin, params }) =>
      admin.lanes.close(params.lane, { signal: AbortSignal.timeout(CLOSE_WAIT_MS) }),
  }),
});
