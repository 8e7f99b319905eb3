import { describe, expect, test } from '@jest/globals';
import { join, relative } from 'node:path';
import ts from 'typescript';
import { root } from './sources.js';

const LIBRARIES = ['client', 'testkit'].map((name) => join(root, 'packages', name, 'src/index.ts'));
const WITH_EXAMPLE = [
  'Producer',
  'SimpleConsumer',
  'PushConsumer',
  'PullConsumer',
  'AdminClient',
  'startBroker',
];

/** Follows the re-exports of an entry point. It only parses files, so it takes no type check. */
function exportsOf(path: string): Map<string, ts.Node> {
  const text = ts.sys.readFile(path)!;
  const found = new Map<string, ts.Node>();
  for (const statement of ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
    .statements) {
    if (ts.isExportDeclaration(statement)) {
      const { moduleSpecifier: from, exportClause: clause } = statement;
      if (
        from === undefined ||
        !ts.isStringLiteral(from) ||
        !/^(\.|@raftmq\/)/.test(from.text) ||
        !clause ||
        !ts.isNamedExports(clause)
      )
        throw new Error(`${path}: this test cannot follow "${statement.getText()}"`);
      const source = exportsOf(
        from.text.startsWith('.')
          ? join(path, '..', from.text.replace(/\.js$/, '.ts'))
          : join(root, 'packages', from.text.slice('@raftmq/'.length), 'src/index.ts'),
      );
      for (const { name, propertyName = name } of clause.elements)
        found.set(name.text, source.get(propertyName.text)!);
    } else if (hasFlag(statement, ts.ModifierFlags.Export)) {
      const declarations = ts.isVariableStatement(statement)
        ? statement.declarationList.declarations
        : [statement];
      for (const declaration of declarations) found.set(nameOf(declaration), declaration);
    }
  }
  return found;
}

function hasFlag(node: ts.Node, flag: ts.ModifierFlags): boolean {
  return (ts.getCombinedModifierFlags(node as ts.Declaration) & flag) !== 0;
}

function nameOf(node: ts.Node): string {
  return ts.getNameOfDeclaration(node as ts.Declaration)?.getText() ?? 'constructor';
}

/** The public members of a class or interface, and those of the object types that they contain. */
function membersOf(node: ts.Node): readonly ts.Node[] {
  if (
    ts.isClassDeclaration(node) ||
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeLiteralNode(node)
  ) {
    return [...node.members]
      .filter(
        (member) => !nameOf(member).startsWith('#') && !hasFlag(member, ts.ModifierFlags.Private),
      )
      .flatMap((member) => [member, ...membersOf(member)]);
  }
  if (
    ts.isPropertySignature(node) ||
    ts.isTypeAliasDeclaration(node) ||
    ts.isTypeOperatorNode(node)
  )
    return node.type === undefined ? [] : membersOf(node.type);
  return ts.isArrayTypeNode(node) ? membersOf(node.elementType) : [];
}

const hasTag = (node: ts.Node, tag: string): boolean =>
  ts.getJSDocTags(node).some(({ tagName }) => tagName.text === tag);

/** A comment with only tags such as `@throws` does not count, unless it says `@internal`. */
const isDocumented = (node: ts.Node): boolean =>
  hasTag(node, 'internal') ||
  ts.getJSDocCommentsAndTags(node).some((doc) => ts.isJSDoc(doc) && doc.comment !== undefined);

describe('the published libraries', () => {
  const exported = new Map(LIBRARIES.flatMap((path) => [...exportsOf(path)]));

  test('every export and every public member has TSDoc', () => {
    const missing = [...exported.values()]
      .flatMap((node) => [node, ...membersOf(node)])
      .filter((node) => !isDocumented(node))
      .map((node) => `${relative(root, node.getSourceFile().fileName)}: ${nameOf(node)}`);
    expect(missing).toEqual([]);
  });

  test.each(WITH_EXAMPLE)('%s has an @example', (name) => {
    expect(hasTag(exported.get(name)!, 'example')).toBe(true);
  });
});
