import { Page, type Routes } from '../ui/index.js';

export const messageRoutes: Routes = {
  '/messages': () => <Page title="messages" />,
  '/messages/$id': () => <Page title="messages" />,
};
