// An ESLint rule for what the compiler cannot check about `GroupMs` and `WallMs` (ADR 0104): it
// compares any two numbers, and a sum has neither type.
const COMPARISONS = ['<', '<=', '>', '>=', '-'];
const KEEPS_TIMELINE = /^Math\.(min|max|floor|ceil|round)$/;
/** Adding or subtracting the offset of the clock corrections converts a time. */
const OFFSET = /offsetMs\b/i;

export const noMixedTimes = {
  meta: {
    type: 'problem',
    messages: { mixed: 'A {{found}} is used as a {{wanted}}; convert it with ClockCorrections.' },
  },
  create(context) {
    const { sourceCode } = context;
    const services = sourceCode.parserServices;
    const checker = services.program.getTypeChecker();

    const timelineOfType = (type) =>
      (type?.isUnion() ? type.types : [type])
        .map((one) => one?.aliasSymbol?.name)
        .find((name) => name === 'GroupMs' || name === 'WallMs');

    const keepsTimeline = (call) => KEEPS_TIMELINE.test(sourceCode.getText(call.callee));

    /** The expression that initializes a constant without a declared type. */
    function initializerOf(identifier) {
      const { references } = sourceCode.getScope(identifier);
      const definition = references.find((one) => one.identifier === identifier)?.resolved?.defs[0];
      if (definition?.parent?.kind !== 'const') return null;
      const { id, init } = definition.node;
      return id.type === 'Identifier' && !id.typeAnnotation ? init : null;
    }

    /** 'GroupMs', 'WallMs', or undefined for a duration or an unknown value. */
    function timelineOf(node) {
      if (node.type === 'BinaryExpression') {
        if (OFFSET.test(sourceCode.getText(node))) return undefined;
        if (node.operator === '+') return timelineOf(node.left) ?? timelineOf(node.right);
        return node.operator === '-' && !timelineOf(node.right) ? timelineOf(node.left) : undefined;
      }
      if (node.type === 'CallExpression' && keepsTimeline(node))
        return node.arguments.map(timelineOf).find(Boolean);
      const initializer = node.type === 'Identifier' ? initializerOf(node) : null;
      const declared = timelineOfType(services.getTypeAtLocation(node));
      return declared ?? (initializer ? timelineOf(initializer) : undefined);
    }

    function requireSame(node, timelines) {
      const [found, wanted] = new Set(timelines.filter(Boolean));
      if (wanted) context.report({ node, messageId: 'mixed', data: { found, wanted } });
    }

    /** Checks a computed time against the parameter, field or result that it becomes. */
    function checkUse(node) {
      const found = timelineOf(node);
      if (!found) return;
      const wanted = checker.getContextualType(services.esTreeNodeToTSNodeMap.get(node));
      requireSame(node, [found, timelineOfType(wanted)]);
    }

    return {
      BinaryExpression(node) {
        if (!sourceCode.getText(node).includes('Ms')) return;
        if (COMPARISONS.includes(node.operator))
          requireSame(node, [node.left, node.right].map(timelineOf));
        checkUse(node);
      },
      CallExpression(node) {
        if (!keepsTimeline(node) || !sourceCode.getText(node).includes('Ms')) return;
        requireSame(node, node.arguments.map(timelineOf));
        checkUse(node);
      },
      'Identifier[name=/Ms$/]'(node) {
        if (initializerOf(node)) checkUse(node);
      },
    };
  },
};
