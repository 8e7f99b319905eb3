import { Page, type Routes } from '../ui/index.js';

export const clusterRoutes: Routes = {
  '/cluster': () => <Page title="cluster" />,
};
