import { Page, type Routes } from '../ui/index.js';

export const topicRoutes: Routes = {
  '/topics': () => <Page title="topics" />,
  '/topics/$topic': () => <Page title="topics" />,
};
