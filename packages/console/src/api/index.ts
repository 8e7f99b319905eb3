/*
 * The routes of the HTTP API, one file per area; `../route.ts` says how to declare one. Handlers
 * hold no state and make no access decisions: they translate between JSON and `@raftmq/client`.
 * The web app imports the types in this file, and nothing else of the server.
 */
import { type Wire } from '../route.js';
import { accessRoutes } from './access.js';
import { auditRoutes } from './audit.js';
import { clusterRoutes } from './cluster.js';
import { groupRoutes } from './groups.js';
import { deadLetterRoutes } from './dead-letters.js';
import { laneRoutes } from './lanes.js';
import { messageRoutes } from './messages.js';
import { messagingRoutes } from './messaging.js';
import { overviewRoutes } from './overview.js';
import { quotaRoutes } from './quotas.js';
import { sessionRoutes } from './session.js';
import { settingsRoutes } from './settings.js';
import { topicRoutes } from './topics.js';
import { transactionRoutes } from './transactions.js';

export { type ApiError } from '../errors.js';

/** Spelled out, because a declaration file cannot name the response types of the areas. */
type Routes = typeof sessionRoutes &
  typeof overviewRoutes &
  typeof messagingRoutes &
  typeof topicRoutes &
  typeof groupRoutes &
  typeof laneRoutes &
  typeof messageRoutes &
  typeof deadLetterRoutes &
  typeof transactionRoutes &
  typeof clusterRoutes &
  typeof settingsRoutes &
  typeof accessRoutes &
  typeof auditRoutes &
  typeof quotaRoutes;

/** All routes by `METHOD /path`, in the order of the reference page. */
export const routes: Routes = {
  ...sessionRoutes,
  ...overviewRoutes,
  ...messagingRoutes,
  ...topicRoutes,
  ...groupRoutes,
  ...laneRoutes,
  ...messageRoutes,
  ...deadLetterRoutes,
  ...transactionRoutes,
  ...clusterRoutes,
  ...settingsRoutes,
  ...accessRoutes,
  ...auditRoutes,
  ...quotaRoutes,
};

/** The request and response types of every route, such as `Api['GET /settings']['response']`. */
export type Api = { readonly [K in keyof typeof routes]: Wire<(typeof routes)[K]> };
