/** Compares two executions of a program, and shrinks a program on which they differ. */

import { isDeepStrictEqual } from 'node:util'
import type { Trace } from './interpret.ts'
import { NUDGE, type Program, printProgram } from './program.ts'

/** Everything that a run has seen and done, as lines of text. */
export type Outcome = readonly string[]

/** Executes a program twice. */
export type Comparison = (program: Program) => Promise<{ expected: Outcome; actual: Outcome }>

export function outcomeOf(end: string, { lines, racing }: Trace, undone: readonly string[]): Outcome {
  const inRace = racing.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10) || (a < b ? -1 : 1))
  return [...lines, ...inRace.map((line) => `in a race, ${line}`), ...undone.map((step) => `undone at ${step}`), end]
}

/** Returns a report with the smallest program that differs, or undefined if the two executions agree. */
export async function disagreement(program: Program, compare: Comparison): Promise<string | undefined> {
  const differs = async (candidate: Program): Promise<boolean> => {
    const { expected, actual } = await compare(candidate)
    return !isDeepStrictEqual(expected, actual)
  }
  if (!(await differs(program))) return undefined
  const smallest = await shrink(program, differs)
  const { expected, actual } = await compare(smallest)
  const list = (outcome: Outcome): string => outcome.map((line) => `\n  ${line}`).join('')
  return `${printProgram(smallest)}\nexpected:${list(expected)}\nactual:${list(actual)}`
}

async function shrink(program: Program, differs: (program: Program) => Promise<boolean>): Promise<Program> {
  let smallest = program
  for (let before: Program | undefined; before !== smallest;) {
    before = smallest
    let candidates = smallerPrograms(smallest)
    for (let at = 0; at < candidates.length; at++) {
      const candidate = candidates[at]
      if (candidate === undefined || !(await differs(candidate))) continue
      smallest = candidate
      candidates = smallerPrograms(smallest)
      at--
    }
  }
  return smallest
}

function smallerPrograms(program: Program): Program[] {
  const hasNudge = printProgram(program).includes(NUDGE)
  return (smaller(program) as Program[]).filter((candidate) => {
    const text = printProgram(candidate)
    if (text.includes(NUDGE) !== hasNudge) return false
    const isDeclared = (variable: string): boolean => text.includes(`const ${variable} =`)
    return !/\(\[\]\)|\(\{ +\}\)/.test(text) && (text.match(/\bv\d+/g) ?? []).every(isDeclared)
  })
}

const OPTIONAL = [
  'ending',
  'next',
  'otherwise',
  'scoped',
  'fails',
  'undo',
  'retries',
  'uncancellable',
  'child',
  'throws',
  'downtime',
  'handler',
  'deadline',
]

/** The values that one removal or simplification makes from a part of a program. */
function smaller(value: unknown): unknown[] {
  if (Array.isArray(value))
    return [
      ...value.map((_, at) => value.toSpliced(at, 1)),
      ...value.flatMap((item, at) => (item.kind === 'loop' ? [value.toSpliced(at, 1, ...item.body)] : [])),
      ...value.flatMap((item, at) => smaller(item).map((less) => value.with(at, less))),
    ]
  if (typeof value !== 'object' || value === null) return []
  const node: Record<string, unknown> = { ...value }
  const without = (key: string): unknown => Object.fromEntries(Object.entries(node).filter(([each]) => each !== key))
  return [
    ...operandsOf(node),
    ...(node.times === 3 ? [{ ...node, times: 2 }] : []),
    ...[...OPTIONAL, ...(node.kind === 'signal' ? ['timeout'] : [])].filter((key) => key in node).map(without),
    ...Object.entries(node).flatMap(([key, part]) => smaller(part).map((less) => ({ ...node, [key]: less }))),
  ]
}

/** The expressions that can take the place of an expression. */
function operandsOf({ kind, of, next, members, body }: Record<string, unknown>): unknown[] {
  if (kind === 'chain' || kind === 'scope') return next === undefined ? [of] : [of, next]
  if (kind === 'combine') return members as unknown[]
  if (kind === 'race' || kind === 'helper')
    return ((members ?? body) as { of?: unknown }[]).flatMap((it) => it.of ?? [])
  return []
}
