/*
 * Types that tie gRPC calls and handlers to the `.proto` files by method name. A type parameter `S`
 * is a service from `generated/`, such as `adminProto.Admin`.
 */

/** A message to encode. Any field may be omitted; the receiver then sees its default value. */
export type ProtoInput<T> = T extends Buffer
  ? Uint8Array
  : T extends readonly (infer Element)[]
    ? readonly ProtoInput<Element>[]
    : T extends object
      ? { readonly [Field in keyof T]?: ProtoInput<T[Field]> | undefined }
      : T;

/** The names of the methods of one kind. */
export type MethodOf<S, Kind extends 'unary' | 'serverStream' = 'unary'> = {
  [M in keyof S]: S[M] extends { kind: Kind } ? M : never;
}[keyof S] &
  string;
