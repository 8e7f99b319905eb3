/*
 * The network transport of RaftMQ: a gRPC server and client on a built-in HTTP/2 implementation,
 * RocketMQ's remoting protocol on the same port, TLS, and the loading of `.proto` files.
 *
 * This package moves bytes and knows nothing about messages or topics. On a server, everything
 * that a peer can make it buffer is bounded (backpressure and flood limits). Brokers, NameServers
 * and the client use it; Raft replication has its own transport.
 */

export {
  type ResponseWatch,
  type CallContext,
  type PendingResponse,
  type CallScreen,
  type ClientConnection,
  type EarlyDecision,
  type ProtoHandlers,
  type RawMethod,
  type RawMethodOf,
  type RpcStream,
  type StreamListener,
  type StreamWriter,
} from './call.js';
export { RpcChannel, RpcService, type CallSettings, type CallSigner } from './client/channel.js';
export { ClientDialer, type ClientTls, type TlsDialer } from './tls/client-tls.js';
export { witnessNameOf } from './tls/x509.js';
export { NodeTls } from './tls/node-tls.js';
export { RefusedClients, type TlsRefusal } from './tls/refused-clients.js';
export { checkTlsSettings, tlsSettings } from './tls/settings.js';
export { Health, HEALTH_SERVICE } from './server/health.js';
export {
  loadMessage,
  loadProto,
  loadService,
  type MessageCodec,
  type ProtoMethod,
} from './load.js';
export { splitMessage } from './wire-check.js';
export { CodecStream, protoMethods } from './proto-method.js';
export { RpcServer, type RpcServerOptions } from './server/server.js';
export { decodeInParts, decodeInSteps } from './bounded-decode.js';
export { AddressRanges } from './server/address-ranges.js';
export { newWrongPortResponder } from './server/wrong-port-responder.js';
export { type RpcServerProbe } from './server/call-runner.js';
export { MethodMemory, SMALL_REQUEST_BYTES } from './http2/message-memory.js';
export { isRpcError, RpcError, rpcErrorToMqError, rpcStatusName } from './status.js';
export {
  addressOfConnection,
  type RemotingConnection,
  type RemotingHandler,
} from './remoting/connection.js';
export {
  decodeFrame,
  encodeFrame,
  frameFlag,
  REMOTING_VERSION,
  type Frame,
  type FrameContent,
} from './remoting/frame.js';
export { RemotingClient, RemotingLink } from './remoting/client.js';
export { type UnaryStub } from './client/unary-stub.js';
export { type adminProto } from './generated/admin.js';
export { type peerProto } from './generated/peer.js';
export {
  type MethodOf,
  type ProtoComplete,
  type ProtoInput,
  type UnaryHandlers,
} from './proto-types.js';
export { signedRequest } from './remoting/signature.js';
export { type ConnectionResets, type TcpConnection } from './server/connection-resets.js';
