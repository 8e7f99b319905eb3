import { Page, type Routes } from '../ui/index.js';

export const transactionRoutes: Routes = {
  '/transactions': () => <Page title="transactions" />,
};
