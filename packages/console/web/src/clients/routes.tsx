import { Page, type Routes } from '../ui/index.js';

export const clientRoutes: Routes = {
  '/clients': () => <Page title="clients" />,
};
