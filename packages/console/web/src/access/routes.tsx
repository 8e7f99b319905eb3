import { Page, type Routes } from '../ui/index.js';

export const accessRoutes: Routes = {
  '/access': () => <Page title="access" />,
};
