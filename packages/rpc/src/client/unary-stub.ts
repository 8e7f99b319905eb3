import { type MethodOf, type ProtoInput, type ProtoService } from '../proto-types.js';
import { type CallSettings } from './channel.js';

/** A stub for the unary methods of a service, typed by method name. */
export interface UnaryStub<S extends ProtoService<S>> {
  unary<M extends MethodOf<S>>(
    method: M,
    request: ProtoInput<S[M]['request']>,
    settings: CallSettings,
  ): Promise<S[M]['response']>;
}
