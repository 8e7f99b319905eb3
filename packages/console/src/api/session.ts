import { Type } from '@sinclair/typebox';
import { area, route } from '../route.js';

export const sessionRoutes = area('Session', {
  'GET /session': route({
    summary: 'Show who you are, and whether a login is required.',
    withoutLogin: true,
    handle: async ({ session }) => session.describe(),
  }),
  'POST /session': route({
    summary: 'Log in as a user of the cluster, and get a session cookie.',
    description: 'Programs do not need a session: they can use HTTP Basic authentication.',
    body: {
      user: Type.String({ minLength: 1, maxLength: 256, description: 'The user name.' }),
      password: Type.String({ minLength: 1, maxLength: 1024, description: 'The password.' }),
    },
    example: { user: 'admin', password: 'PASSWORD' },
    withoutLogin: true,
    readOnly: true,
    handle: async ({ session, body }) => {
      await session.logIn(body.user, body.password);
      return session.describe();
    },
  }),
  'DELETE /session': route({
    summary: 'Log out.',
    withoutLogin: true,
    readOnly: true,
    handle: async ({ session }) => session.logOut(),
  }),
});
