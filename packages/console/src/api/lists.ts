import { type TBoolean, type TOptional, type TString, type TUnsafe, Type } from '@sinclair/typebox';
import { oneOf } from '../route.js';

/** The query parameters of a page of a list. */
export const pageQuery = {
  offset: Type.Optional(Type.Integer({ minimum: 0, description: 'The number of rows to skip.' })),
  limit: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: 1_000,
      default: 100,
      description: 'The size of the page.',
    }),
  ),
};

type SummaryQuery<Sort> = typeof pageQuery & {
  filter: TOptional<TString>;
  sort: TOptional<TUnsafe<Sort>>;
  descending: TOptional<TBoolean>;
};

/** The query parameters that filter, sort and page a list of summaries. */
export const summaryQuery = <const Sort extends string>(
  sorts: readonly Sort[],
): SummaryQuery<Sort> => ({
  filter: Type.Optional(Type.String({ description: 'A part of the name, in any case.' })),
  sort: Type.Optional(oneOf(sorts, { description: 'Default: `name`.' })),
  descending: Type.Optional(Type.Boolean({ description: 'Default: true, except for `name`.' })),
  ...pageQuery,
});
