import { Page, type Routes } from '../ui/index.js';

export const overviewRoutes: Routes = {
  '/': () => <Page title="overview" />,
};
