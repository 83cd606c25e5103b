/** Follows the types of all entries, and finds the inputs that take milliseconds but no text. */

import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { expect, test } from 'vitest'

const ENTRIES = fileURLToPath(new URL('../../src/entry', import.meta.url))
/** Applications pass these on as Troupe has made them. */
const MADE = /Definition$|^Troupe(With|Map$|Topic$|$)|^ActorRef$|^Lock$|^Spawnable$|^QueueRules$|^TopicBatch$/
const IN_MILLISECONDS = /\b(Millis|Time)\b|^(readonly )?(\w+(Ms|Seconds|Timeout|Interval)|timeout|delay|retention)\??:/

class Inputs {
  readonly plain = new Set<string>()
  readonly durations = new Set<string>()
  readonly #checker: ts.TypeChecker
  readonly #seen = [new Set<object>(), new Set<object>()] as const

  constructor(checker: ts.TypeChecker) {
    this.#checker = checker
  }

  symbol(symbol: ts.Symbol, isInput: boolean): void {
    const node = symbol.declarations?.[0]
    if (node !== undefined && isPublic(node)) this.#place(node, this.#checker.getTypeOfSymbol(symbol), isInput)
  }

  #place(node: ts.Node, type: ts.Type, isInput: boolean): void {
    const has = (flag: ts.TypeFlags) => (type.isUnion() ? type.types : [type]).some(({ flags }) => flags & flag)
    if (isInput && has(ts.TypeFlags.Number)) {
      const place = `${basename(node.getSourceFile().fileName)}: ${node.getText()}`
      if (has(ts.TypeFlags.TemplateLiteral)) this.durations.add(place)
      else if (IN_MILLISECONDS.test(node.getText())) this.plain.add(place)
    }
    if (this.#isNew(node, isInput)) this.#type(type, isInput)
  }

  #type(given: ts.Type, isInput: boolean): void {
    const checker = this.#checker
    const type = checker.getBaseConstraintOfType(given) ?? given
    const name = (type.aliasSymbol ?? type.getSymbol())?.name ?? ''
    if (
      /Drivers?$|Facets$|Conformance|^FacetCase$/.test(name) ||
      (isInput && MADE.test(name)) ||
      !this.#isNew(type, isInput)
    )
      return
    const parts = type.isUnionOrIntersection() ? type.types : argumentsOf(checker, type)
    for (const part of parts) this.#type(part, isInput)
    if (!(type.flags & ts.TypeFlags.Object)) return
    for (const member of type.getProperties()) this.symbol(member, isInput)
    for (const index of checker.getIndexInfosOfType(type)) this.#type(index.type, isInput)
    for (const signature of type.getCallSignatures()) this.#signature(signature, isInput)
  }

  #signature(signature: ts.Signature, isInput: boolean): void {
    for (const parameter of signature.parameters) this.symbol(parameter, !isInput)
    const result = signature.declaration?.type
    if (result !== undefined) this.#place(result, signature.getReturnType(), isInput)
  }

  #isNew(key: object, isInput: boolean): boolean {
    const seen = this.#seen[isInput ? 1 : 0]
    return seen.size < seen.add(key).size
  }
}

function argumentsOf(checker: ts.TypeChecker, type: ts.Type): readonly ts.Type[] {
  return (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference
    ? checker.getTypeArguments(type as ts.TypeReference)
    : []
}

function isPublic(node: ts.Declaration): boolean {
  const tags = [node, node.parent].flatMap((each) => ts.getJSDocTags(each))
  return (
    !node.getSourceFile().isDeclarationFile &&
    !ts.getNameOfDeclaration(node)?.getText().startsWith('#') &&
    !tags.some(({ tagName }) => tagName.text === 'internal')
  )
}

test('each public input that takes milliseconds is a `Duration`', { tags: 'long', timeout: 300_000 }, () => {
  const entries = readdirSync(ENTRIES).map((name) => join(ENTRIES, name))
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.esnext.d.ts'], types: [], noResolve: true }
  const program = ts.createProgram(ts.sys.readDirectory(join(ENTRIES, '..'), ['.ts'], ['native', 'tool']), options)
  const checker = program.getTypeChecker()
  const inputs = new Inputs(checker)
  const modules = entries
    .flatMap((file) => program.getSourceFile(file) ?? [])
    .flatMap((file) => checker.getSymbolAtLocation(file) ?? [])
  for (const exported of modules.flatMap((module) => checker.getExportsOfModule(module))) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
    inputs.symbol(symbol, false)
    // Only types of Fastify lead to these options.
    if (symbol.name === 'TroupePluginOptions')
      for (const member of checker.getDeclaredTypeOfSymbol(symbol).getProperties()) inputs.symbol(member, true)
  }
  expect([...inputs.plain]).toEqual([])
  expect(inputs.durations.size).toBeGreaterThan(60)
})
