import { Page, type Routes } from '../ui/index.js';

export const settingRoutes: Routes = {
  '/settings': () => <Page title="settings" />,
};
