import { Page, type Routes } from '../ui/index.js';

export const delayedRoutes: Routes = {
  '/delayed': () => <Page title="delayed" />,
};
