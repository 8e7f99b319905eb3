import { Page, type Routes } from '../ui/index.js';

export const deadLetterRoutes: Routes = {
  '/dead-letters': () => <Page title="dead-letters" />,
};
