import { join } from 'node:path';
import ts from 'typescript';
import { CHECKOUT } from './checkout.js';

/** The part of JSON Schema that the HTTP API uses. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly description?: string;
  readonly contentEncoding?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly default?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | false;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
}

export interface ResponseSchemas {
  /** By `METHOD /path`. */
  readonly routes: ReadonlyMap<string, { response: Schema; preview: Schema | null }>;
  /** The interfaces that `$ref` names. */
  readonly types: Readonly<Record<string, Schema>>;
  readonly error: Schema;
}

export const REF_PREFIX = '#/components/schemas/';
const STRING = { type: 'string' };
/** What `toJson` of the console does with these. */
const CONVERTED: Readonly<Record<string, Schema>> = {
  Buffer: { type: 'string', contentEncoding: 'base64' },
  Uint8Array: { type: 'string', contentEncoding: 'base64' },
  Date: STRING,
  MqError: {
    type: 'object',
    properties: { code: STRING, message: STRING },
    required: ['code', 'message'],
  },
};

/** Derives the schema of every response from the type that its handler returns. */
export function responseSchemas(): ResponseSchemas {
  const entry = join(CHECKOUT, 'packages/console/src/api/index.ts');
  const program = ts.createProgram([entry], {
    strict: true,
    module: ts.ModuleKind.Node16,
    target: ts.ScriptTarget.ES2022,
    lib: ['lib.es2023.d.ts'],
    customConditions: ['source'],
    types: ['node'],
    typeRoots: [join(CHECKOUT, 'node_modules/@types')],
  });
  const checker = program.getTypeChecker();
  const types: Record<string, Schema> = {};
  const names = new Map<ts.Type, string>();
  const docOf = (symbol: ts.Symbol): { description?: string } => {
    const text = ts.displayPartsToString(symbol.getDocumentationComment(checker));
    const description = text.replace(/\{@link ([^}]+?) ?\}/g, '`$1`').replace(/\s+/g, ' ');
    return description === '' ? {} : { description };
  };

  function schemaOf(type: ts.Type): Schema {
    const { flags } = type;
    if (flags & ts.TypeFlags.Null) return { type: 'null' };
    if (flags & ts.TypeFlags.Void) return { type: 'object', properties: {} };
    if (flags & ts.TypeFlags.BooleanLiteral)
      return { const: checker.typeToString(type) === 'true' };
    if (type.isStringLiteral() || type.isNumberLiteral()) return { const: type.value };
    if (flags & (ts.TypeFlags.StringLike | ts.TypeFlags.BigIntLike)) return STRING;
    if (flags & ts.TypeFlags.NumberLike) return { type: 'number' };
    // A time such as `WallMs` is a number with a mark that only the compiler sees.
    if (type.isIntersection() && type.types.some((one) => one.flags & ts.TypeFlags.Number))
      return { type: 'number' };
    if (type.isUnion()) return unionOf(type.types);
    if (!(flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)))
      throw new Error(`a response has the type ${checker.typeToString(type)}`);
    if (checker.isArrayType(type) || checker.isTupleType(type))
      return { type: 'array', items: schemaOf(type.getNumberIndexType()!) };
    const name = type.getSymbol()?.name ?? '';
    if (Object.hasOwn(CONVERTED, name)) return CONVERTED[name]!;
    const values = /^(Readonly)?Map$/.test(name)
      ? checker.getTypeArguments(type as ts.TypeReference)[1]
      : type.getStringIndexType();
    if (values !== undefined) return { type: 'object', additionalProperties: schemaOf(values) };
    return type.isClassOrInterface() ? referenceTo(type, name) : objectOf(type);
  }

  function unionOf(members: readonly ts.Type[]): Schema {
    const all = members.filter(({ flags }) => !(flags & ts.TypeFlags.Undefined)).map(schemaOf);
    const words = all.filter((one) => 'const' in one).map((one) => one.const);
    const isBoolean = words.length === 2 && words.includes(true) && words.includes(false);
    // The compiler orders the members of a union by when it first met them.
    const literals = isBoolean ? { type: 'boolean' } : { enum: words.sort() };
    const others = all.filter((one) => !('const' in one));
    const anyOf = [...(words.length === 0 ? [] : [literals]), ...others].sort(
      (a: Schema, b: Schema) => Number(a.type === 'null') - Number(b.type === 'null'),
    );
    return anyOf.length === 1 ? anyOf[0]! : { anyOf };
  }

  function referenceTo(type: ts.Type, name: string): Schema {
    if (!names.has(type)) {
      const same = [...names.values()].filter((one) => one.replace(/\d+$/, '') === name).length;
      names.set(type, same === 0 ? name : `${name}${same + 1}`);
      types[names.get(type)!] = { ...docOf(type.symbol), ...objectOf(type) };
    }
    return { $ref: REF_PREFIX + names.get(type)! };
  }

  function objectOf(type: ts.Type): Schema {
    const fields = type
      .getProperties()
      .filter((field) => !(checker.getTypeOfSymbol(field).flags & ts.TypeFlags.Undefined));
    return {
      type: 'object',
      properties: Object.fromEntries(
        fields.map((field) => [
          field.name,
          { ...schemaOf(checker.getTypeOfSymbol(field)), ...docOf(field) },
        ]),
      ),
      required: fields
        .filter(({ flags }) => !(flags & ts.SymbolFlags.Optional))
        .map(({ name }) => name),
    };
  }

  const resultOf = (route: ts.Symbol, handler: string): Schema | null => {
    const type = checker.getTypeOfSymbol(checker.getTypeOfSymbol(route).getProperty(handler)!);
    const returned = type.getNonNullableType().getCallSignatures()[0]!.getReturnType();
    const result = checker.getAwaitedType(returned)!;
    return result.flags & ts.TypeFlags.Never ? null : schemaOf(result);
  };
  const module = checker.getSymbolAtLocation(program.getSourceFile(entry)!)!;
  const exported = (name: string): ts.Symbol => checker.tryGetMemberInModuleExports(name, module)!;
  const routes = new Map(
    checker
      .getTypeOfSymbol(exported('routes'))
      .getProperties()
      .map((route) => [
        route.name,
        { response: resultOf(route, 'handle')!, preview: resultOf(route, 'preview') },
      ]),
  );
  const error = objectOf(checker.getDeclaredTypeOfSymbol(exported('ApiError')));
  return { routes, types, error };
}
