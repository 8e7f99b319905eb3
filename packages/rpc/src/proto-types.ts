/*
 * Types that tie gRPC calls and handlers to the `.proto` files by method name. A type parameter `S`
 * is a service from `generated/`, such as `adminProto.Admin`.
 */
import { type CallContext } from './call.js';

/** A message to encode. Any field may be omitted; the receiver then sees its default value. */
export type ProtoInput<T> = T extends Buffer
  ? Uint8Array
  : T extends readonly (infer Element)[]
    ? readonly ProtoInput<Element>[]
    : T extends object
      ? { readonly [Field in keyof T]?: FieldInput<T[Field]> | undefined }
      : T;

// A `WallMs` also extends `object`, but is not a message.
type FieldInput<T> = T extends number ? T : ProtoInput<T>;
type FieldComplete<T> = T extends number ? T : ProtoComplete<T>;

/** The names of the methods of one kind. */
export type MethodOf<S, Kind extends 'unary' | 'serverStream' = 'unary'> = {
  [M in keyof S]: S[M] extends { kind: Kind } ? M : never;
}[keyof S] &
  string;

/**
 * A message to encode that names every field, so that a renamed or added field is a compile error.
 * A field that is `undefined` is not sent.
 */
export type ProtoComplete<T> = T extends Buffer
  ? Uint8Array
  : T extends readonly (infer Element)[]
    ? readonly ProtoComplete<Element>[]
    : T extends object
      ? { readonly [Field in keyof T]: FieldComplete<T[Field]> | undefined }
      : T;

/** The constraint for a generated service. */
export type ProtoService<S> = Record<keyof S, { request: object; response: object }>;

/** Handlers for some unary methods of a service, typed by method name. */
export type UnaryHandlers<S extends ProtoService<S>> = {
  readonly [M in keyof S]?: {
    readonly unary: (
      request: S[M]['request'],
      context: CallContext,
    ) => ProtoComplete<S[M]['response']> | Promise<ProtoComplete<S[M]['response']>>;
  };
};
