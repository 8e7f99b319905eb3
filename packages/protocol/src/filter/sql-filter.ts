import { BoundedMap } from '@raftmq/base';
import { nameLimits, sqlFilterLimits } from '../model/limits.js';
import { type Expression, type Question } from './evaluation.js';
import { PropertySlots } from './property-slots.js';
import { compileCondition, truth } from './sql-compile.js';
import { sqlError } from './sql-error.js';
import { parseSqlExpression } from './sql-parser.js';

/** A compiled SQL filter. It has no state between calls and may be shared. */
export interface SqlFilter {
  /** As the client wrote it, without spaces around. */
  readonly expression: string;
  /** Whether the expression is TRUE for a stored message. UNKNOWN does not match. */
  readonly matches: Question<boolean>;
}

/** An LRU cache by expression, least recently used first. */
const compiled = new BoundedMap<string, SqlFilter>(sqlFilterLimits.compiledMax);

/**
 * Compiles an SQL92 expression over a message's properties, or takes it from those compiled before.
 * @throws MqError ILLEGAL_FILTER_EXPRESSION
 */
export function compileSqlFilter(expression: string): SqlFilter {
  if (expression.length > nameLimits.filterLengthMax) {
    throw sqlError(
      `it has ${expression.length} characters; at most ${nameLimits.filterLengthMax} are allowed`,
    );
  }
  const trimmed = expression.trim();
  const known = compiled.get(trimmed);
  if (known !== undefined) {
    compiled.renew(trimmed, known);
    return known;
  }
  const ready = compile(trimmed);
  const filter: SqlFilter = {
    expression: trimmed,
    matches: (record, evaluation) => evaluation.run(ready, record),
  };
  compiled.set(trimmed, filter);
  return filter;
}

function compile(text: string): Expression {
  const { condition, names } = parseSqlExpression(text);
  const slots = new PropertySlots(names);
  const holds = compileCondition(condition, slots);
  const test: Expression['test'] = (record, evaluation) => {
    slots.bind(record, evaluation);
    try {
      return holds() === truth.TRUE;
    } finally {
      slots.release();
    }
  };
  return { text, test };
}
