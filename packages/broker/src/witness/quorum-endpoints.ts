import { type WitnessDriver } from '@raftmq/raft';

/** The stop check on the metrics port: a leader with the sole copy needs its witness. */
export function quorumEndpoints(
  driver: WitnessDriver,
): ReadonlyMap<string, () => Promise<{ status: number; body: object }>> {
  const check = (): Promise<{ status: number; body: object }> => {
    const { mark, leaderId } = driver.status();
    const mayStop = mark.soleId === null || leaderId === null;
    const reason = mayStop ? null : `replica ${mark.soleId} commits only with this witness`;
    return Promise.resolve({ status: mayStop ? 200 : 503, body: { mayStop, reason } });
  };
  return new Map([['/stopz', check]]);
}
