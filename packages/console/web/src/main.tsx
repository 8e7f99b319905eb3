/*
 * The console's web app. `ui/` is the design system, `shell/` is the frame around the pages, and
 * every other folder is one area with its routes, pages and texts. All data comes from the public
 * HTTP API, by URLs that are relative to the page's base.
 */
import '@mantine/core/styles.css';
import 'uplot/dist/uPlot.min.css';
import './ui/styles.css';
import './shell/styles.css';
import { createRoot } from 'react-dom/client';
import { accessRoutes } from './access/routes.js';
import { clientRoutes } from './clients/routes.js';
import { clusterRoutes } from './cluster/routes.js';
import { deadLetterRoutes } from './dead-letters/routes.js';
import { delayedRoutes } from './delayed/routes.js';
import { groupRoutes } from './groups/routes.js';
import { messageRoutes } from './messages/routes.js';
import { overviewRoutes } from './overview/routes.js';
import { settingRoutes } from './settings/routes.js';
import { App } from './shell/app.js';
import { createPageRouter } from './shell/router.js';
import { topicRoutes } from './topics/routes.js';
import { transactionRoutes } from './transactions/routes.js';

const router = createPageRouter({
  ...overviewRoutes,
  ...clusterRoutes,
  ...topicRoutes,
  ...groupRoutes,
  ...clientRoutes,
  ...messageRoutes,
  ...deadLetterRoutes,
  ...delayedRoutes,
  ...transactionRoutes,
  ...settingRoutes,
  ...accessRoutes,
});

createRoot(document.getElementById('app')!).render(<App router={router} />);
