/** A test that returns early passes without its checks. It must fail, or tell the test runner that it was skipped. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import { expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')
/** A test may end with `skip`, and before the limits of time that only a campaign checks. */
const ALLOWED = /return skip\(|if \(!IS_CAMPAIGN\) return$/

/** The members of a syntax tree's nodes that this test reads. */
interface Syntax {
  readonly type?: string
  readonly start: number
  readonly end: number
  readonly callee?: Syntax
  readonly key?: Syntax
  readonly argument?: Syntax | null
  readonly body?: { readonly body?: readonly Syntax[] }
}

/**
 * Returns the lines on which a test or a conformance case returns before its last statement.
 *
 * @param isSuite whether the source has conformance cases, whose helpers must not give up either
 */
function earlyReturns(source: string, isSuite: boolean): string[] {
  const textOf = (node?: Syntax): string => (node === undefined ? '' : source.slice(node.start, node.end))
  const isTest = ({ callee, key }: Syntax): boolean =>
    /^((test|it)\b|staged$)/.test(textOf(callee)) || (isSuite && /^(['"`[]|run$)/.test(textOf(key)))
  const lines: string[] = []
  const visit = (node: Syntax, parent: Syntax, outer?: Syntax): void => {
    if (node.type === 'ReturnStatement') {
      const isEarly = outer !== undefined && outer.body?.body?.at(-1) !== node
      const line = source.slice(source.lastIndexOf('\n', node.start) + 1, node.end).trim()
      if ((isEarly || (isSuite && !node.argument)) && !ALLOWED.test(line)) lines.push(line)
    }
    const inner = node.type?.includes('Function') ? (isTest(parent) ? node : undefined) : outer
    for (const child of Object.values(node).flat()) if (child?.type !== undefined) visit(child, node, inner)
  }
  const program = parseAst(source, { lang: 'ts' }) as object as Syntax
  visit(program, program)
  return lines
}

function earlyReturnsIn(folder: string, ending: string, isSuite: boolean): string[] {
  const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
  const chosen = files.filter((file) => file.endsWith(ending))
  expect(chosen.length).toBeGreaterThan(10)
  return chosen.flatMap((file) => {
    const source = readFileSync(join(ROOT, folder, file), 'utf8')
    return source.includes('return') ? earlyReturns(source, isSuite).map((line) => `${file}: ${line}`) : []
  })
}

test('no conformance case returns early: one that needs what a driver may lack calls `needs`', () => {
  expect(earlyReturnsIn('src/testing/conformance', '-case.ts', true)).toEqual([])
})

test('no test returns early: one that cannot run calls `skip`', { tags: 'long' }, () => {
  expect(earlyReturnsIn('test', '.ts', false)).toEqual([])
})

test.each([
  ['a test', "test('a', () => {\nif (a) return\nexpect(a) })", false],
  ['a test of a table', "test.each([1])('a', () => {\nif (a) return\nexpect(a) })", false],
  ['a case', "casesOf({ async 'a'() {\nif (a) return\ncheck(a) } })", true],
  ['a helper of cases', 'function a() {\nif (a) return\ncheck(a) }', true],
])('the search for early returns finds one in %s', (_, source, isSuite) => {
  expect(earlyReturns(source, isSuite)).toEqual(['if (a) return'])
})
