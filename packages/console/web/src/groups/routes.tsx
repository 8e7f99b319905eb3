import { Page, type Routes } from '../ui/index.js';

export const groupRoutes: Routes = {
  '/groups': () => <Page title="groups" />,
  '/groups/$group': () => <Page title="groups" />,
};
