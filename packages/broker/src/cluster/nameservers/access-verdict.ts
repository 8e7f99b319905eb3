import { type Authorizer } from '@raftmq/auth';
import { type AccessQuestion, type AccessVerdict } from '@raftmq/protocol';
import { decodeFrame } from '@raftmq/rpc';

/** Decides about a remoting request that a NameServer received, as if it had arrived here. */
export function accessVerdict(
  authorizer: Authorizer,
  { id, address, frame }: AccessQuestion,
): AccessVerdict {
  const request = decodeFrame(frame);
  if (request === null)
    return { id, userName: '', refusal: 'the request is malformed', isUndecided: false };
  const { userName, isSuper, error } = authorizer.authorizeRelayed(request, address);
  const isUndecided = error?.code === 'HA_NOT_AVAILABLE';
  const isNormalUser = userName !== null && !isSuper;
  return { id, userName: userName ?? '', refusal: error?.message ?? '', isUndecided, isNormalUser };
}
