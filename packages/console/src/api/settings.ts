import { type AdminClient, type SettingValue } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, route } from '../route.js';

const params = { name: Type.String({ description: 'The name of a setting.' }) };

/** What a change of a setting would replace. */
interface SettingPreview {
  /** The values that the replicas use now. */
  readonly current: readonly SettingValue[];
  /** One message for each replica that did not respond. */
  readonly warnings: readonly string[];
}

async function previewChange(admin: AdminClient, name: string): Promise<SettingPreview> {
  const { settings, warnings } = await admin.settings.list();
  const current = settings.filter((setting) => setting.name === name);
  if (current.length === 0)
    throw new HttpError(404, 'NOT_FOUND', `no broker reports a setting "${name}"`);
  if (!current.some(({ live }) => live))
    throw new HttpError(400, 'BAD_REQUEST', `"${name}" can only be changed with a restart`);
  return { current, warnings };
}

export const settingsRoutes = area('Settings', {
  'GET /settings': route({
    summary: 'List the effective settings of all replicas, with their source.',
    cacheMs: 1_000,
    handle: ({ admin }) => admin.settings.list(),
  }),
  'PUT /settings/:name': route({
    summary: 'Change a setting on all brokers, without a restart.',
    params,
    body: { value: Type.String({ description: 'The value, as on the command line.' }) },
    example: { value: '24h' },
    preview: ({ admin, params }) => previewChange(admin, params.name),
    handle: ({ admin, params, body }) => admin.settings.set(params.name, body.value),
  }),
  'DELETE /settings/:name': route({
    summary: 'Revert a setting to the value that each broker was started with.',
    params,
    preview: ({ admin, params }) => previewChange(admin, params.name),
    handle: ({ admin, params }) => admin.settings.unset(params.name),
  }),
});
