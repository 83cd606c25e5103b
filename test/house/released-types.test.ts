/** Plants breaks of each kind in a small package, and expects the step `released` of `npm run check` to find them. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { findBreaks } from '../../scripts/released/compile.mjs'
import { root } from '../process/os-process.ts'

const RELEASED = `
export interface Call { readonly timeout?: number }
export interface Lock extends Call { readonly ttl?: number; readonly limits?: { readonly age?: number; readonly bytes?: number } }
export interface Send { readonly delay?: number; readonly key?: string }
export interface Result { readonly id: string; readonly size: number }
export type Event = { readonly type: 'set'; readonly value: string } | { readonly type: 'delete' };
export type Mode = 'disk' | 'os';
export interface Box<Value = unknown> { readonly value: Value }
export interface Driver { read(key: string): Promise<string> }
export interface Handle<Value> {
  get(key: string): Promise<Value>;
  get(key: string, fallback: 'none' | 'null'): Promise<Value | null>;
  send(options?: Send): Promise<Result>;
  drain(options?: { readonly grace?: number; readonly force?: boolean }): Promise<{ readonly left?: number; readonly done?: number }>;
}
export function define<Value, Input = Value>(name: string, first: Value): Handle<Value>;
export class Failure { constructor(code: string); readonly code: string }
export const LIMIT: number;`

const GROWTH = { made: new Set(['Handle', 'Result']), unions: new Set(['Event']) }
const SEND = 'export interface Send { readonly delay?: number; readonly key?: string }'
const loose = (delay: string): string => `
  export interface ExactSend { readonly delay?: ${delay}; readonly key?: string }
  export interface Send { readonly delay?: any; readonly key?: string }`

type Edit = readonly [before: string, after: string]

/** Each break, the start of the claim that must fail, and the edits that plant it. */
const BREAKS: readonly (readonly [what: string, claim: string, ...edits: Edit[]])[] = [
  ['an export is gone', 'Mode is exported', ['type Mode', 'type Kind']],
  ['a value is only a type', 'LIMIT is a value', ['const LIMIT: number', 'type LIMIT = number']],
  ['an option can no longer be read as a number', 'Lock.ttl yields', ['ttl?: number', 'ttl?: number | string']],
  ['an option accepts less', 'Lock accepts', ['ttl?: number', 'ttl?: 1 | 2']],
  ['an option is gone', 'Lock.ttl yields', ['readonly ttl?: number;', '']],
  ['a nested option is gone', 'Lock.limits yields', ['readonly age?: number;', '']],
  ['an inherited option is gone', 'Lock accepts', ['Lock extends Call', 'Lock']],
  ['a new option is required', 'Lock accepts', ['ttl?: number;', 'ttl?: number; owner: string;']],
  ['options no longer fit their base', 'Lock fits Call', ['Lock extends Call {', 'Lock { timeout?: number | string;']],
  ['a result has lost a field', 'Result.size yields', ['; readonly size: number', '']],
  ['a field of a result can be absent', 'Result.size yields', ['size: number', 'size?: number']],
  ['an unnamed result has lost an optional field', 'Handle.drain', ['readonly left?: number;', '']],
  ['unnamed options have lost a field', 'Handle.drain(options)', ['readonly grace?: number;', '']],
  ['an optional argument is required', 'Handle.send()', ['options?: Send', 'options: Send']],
  ['an overload of a method accepts less', 'Handle.get(key, fallback)', ["'none' | 'null'", "'none'"]],
  ['a generic method yields more', 'Handle.get(key)', ['Promise<Value>', 'Promise<Value | undefined>']],
  ['a type parameter has a constraint', 'define<Value, Input>', ['define<Value,', 'define<Value extends object,']],
  ['a type parameter is gone', 'define<Value, Input>', [', Input = Value', '']],
  ['a type parameter has another default', 'Box has its default', ['Value = unknown', 'Value = string']],
  ['a driver needs another method', 'Driver accepts', ['Driver {', 'Driver { close(): void;']],
  ['a union that is no event has another member', 'Mode yields', ["'os'", "'os' | 'memory'"]],
  ['an event is gone', 'Event accepts', [" | { readonly type: 'delete' }", '']],
  ['an event has lost a field', 'Event yields', ['; readonly value: string', '']],
  ['a constructor needs more', 'new Failure', ['(code: string)', '(code: string, text: string)']],
  ['a constant has another type', 'LIMIT yields', ['LIMIT: number', 'LIMIT: bigint']],
  [
    'a call with loose options accepts less',
    'Handle.send(options)',
    [SEND, loose('string')],
    ['?: Send', '?: ExactSend'],
  ],
]

const ALLOWED: readonly (readonly [what: string, ...edits: Edit[]])[] = [
  ['nothing has changed'],
  ['a result has another field', ['size: number', 'size: number; age: number']],
  ['a handle has another method', ['Handle<Value> {', 'Handle<Value> { close(): void;']],
  ['an event has another type', ["'delete' }", "'delete' } | { readonly type: 'expired' }"]],
  ['there is another optional option', ['ttl?: number;', 'ttl?: number; owner?: string;']],
  ['a method accepts more', ['get(key: string): ', 'get(key: string | number): ']],
  ['a call accepts more, and its options are loose', [SEND, loose('number | string')], ['?: Send', '?: ExactSend']],
]

describe('the check of released types', { tags: 'long' }, () => {
  let folder: string
  let breaks: ReturnType<typeof findBreaks>
  const claimsOf = (what: string): string[] =>
    breaks.filter(({ version }) => version === what).map(({ claim }) => claim)

  beforeAll(() => {
    mkdirSync(join(root, 'temp'), { recursive: true })
    folder = mkdtempSync(join(root, 'temp', 'planted-'))
    const cases = [...BREAKS.map(([what, , ...edits]) => [what, ...edits] as const), ...ALLOWED]
    const entries = cases.map(([what, ...edits], at) => {
      if (edits.some(([before]) => !RELEASED.includes(before))) throw new Error(`an edit of '${what}' does not fit`)
      const today = edits.reduce((text, [before, after]) => text.replace(before, after), RELEASED)
      writeFileSync(join(folder, `${at}.d.ts`), today)
      const names = today.includes('ExactSend') ? ['Send'] : []
      return { version: what, report: `\`\`\`ts\n${RELEASED}\n\`\`\``, module: `../${at}.js`, loose: names, shared: [] }
    })
    breaks = findBreaks(entries, GROWTH, join(folder, 'probes'))
  })
  afterAll(() => rmSync(folder, { recursive: true, force: true }))

  test.for(BREAKS)('fails if %s', ([what, claim]) => {
    expect(claimsOf(what).map((each) => each.slice(0, claim.length))).toContain(claim)
  })

  test.for(ALLOWED)('passes if %s', ([what]) => {
    expect(claimsOf(what)).toEqual([])
  })
})
