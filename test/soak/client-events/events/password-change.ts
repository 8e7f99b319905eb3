import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';
import { USER } from '../stage.js';

const PASSWORD = 'second-password';

export const passwordChange: ClusterEvent = {
  name: 'password-change',
  title: 'Password change',
  description:
    'The user of the applications gets a new password, and they pass it to their running clients at once. An application whose client cannot take it stops before the change, and starts after it.',
  kind: 'operation',
  async run({ site, applications }) {
    await Promise.all(applications.map((one) => one.beforePasswordChange()));
    await site.admin.access.updateUser(USER, { password: PASSWORD });
    await Promise.all(applications.map((one) => one.afterPasswordChange(PASSWORD)));
    await pause(ROUTE_REFRESH_MS);
  },
};
