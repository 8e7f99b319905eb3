/* The response of a broker whose admin API has its own port. Admin clients then use that port. */

import { MqError } from '@raftmq/base';

/** The error for an admin call at a client port. */
export function adminPortError(port: number): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `this broker serves the admin API only on port ${port} (setting adminPort)`,
  );
}

/** The port in the message of an {@link adminPortError}; null for any other message. */
export function adminPortIn(message: string): number | null {
  const port = /^this broker serves the admin API only on port (\d{1,5}) /.exec(message)?.[1];
  return port === undefined ? null : Number(port);
}
