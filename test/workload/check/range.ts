/** Checks what programs saw in a map whose shards change meanwhile. Each value lists the tokens that were added to it. */

import { compareKeys } from '../../../src/base/key/key-order.ts'
import type { Millis } from '../../../src/base/time.ts'

interface Call {
  readonly begun: Millis
  readonly ended: Millis
}

export interface Addition extends Call {
  readonly type: 'add'
  readonly key: string
  readonly token: string
  readonly outcome: 'ok' | 'failed' | 'unknown'
}

/** The value of a key; empty for an absent one. */
export interface Sight extends Call {
  readonly type: 'read'
  readonly key: string
  readonly tokens: readonly string[]
}

/** The keys that a scan of the whole map yielded, in its order. */
export interface Survey extends Call {
  readonly type: 'scan'
  readonly keys: readonly string[]
}

/** The changes that one watch yielded, each with the number of its key's tokens. */
export interface Watching {
  readonly type: 'watch'
  readonly changes: { readonly key: string; readonly tokens: number }[]
}

export type RangeEvent = Addition | Sight | Survey | Watching

/** Returns a sentence for each broken promise. The last read of each key must be after all changes. */
export function checkRange(events: readonly RangeEvent[]): readonly string[] {
  const additions = events.filter((event) => event.type === 'add')
  const reads = events.filter((event) => event.type === 'read')
  const last = new Map(reads.map(({ key, tokens }) => [key, tokens]))
  return [
    ...additions.flatMap((addition) => checkAddition(addition, last.get(addition.key) ?? [])),
    ...reads.flatMap((read) => checkRead(read, last.get(read.key) ?? [], additions)),
    ...events.filter((event) => event.type === 'scan').flatMap((scan) => checkScan(scan, additions)),
    ...events.filter((event) => event.type === 'watch').flatMap(checkWatch),
  ]
}

function checkAddition({ key, token, outcome }: Addition, left: readonly string[]): readonly string[] {
  const count = left.filter((other) => other === token).length
  if (count > 1) return [`${token} was added to ${key} ${count} times`]
  if (count === 0 && outcome === 'ok') return [`${token} was added to ${key} and got lost`]
  return count === 1 && outcome === 'failed' ? [`${token} is in ${key}, although its write has failed`] : []
}

/**
 * Checks that the value is a beginning of the last one, because tokens are never removed, and that it has all tokens
 * that were added before.
 */
function checkRead(
  { key, tokens, begun }: Sight,
  left: readonly string[],
  all: readonly Addition[],
): readonly string[] {
  if (tokens.some((token, at) => left[at] !== token)) return [`${key} had a value that is no beginning of its last one`]
  const known = new Set(tokens)
  const missing = all.find(
    (one) => one.key === key && one.outcome === 'ok' && one.ended <= begun && !known.has(one.token),
  )
  return missing === undefined ? [] : [`a read of ${key} missed ${missing.token}, which had been added before`]
}

/** Checks that each change of a key has one token more than the one before. */
function checkWatch({ changes }: Watching): readonly string[] {
  const last = new Map<string, number>()
  return changes.flatMap(({ key, tokens }) => {
    const before = last.get(key) ?? tokens - 1
    last.set(key, tokens)
    return tokens === before + 1 ? [] : [`a watch yielded ${key} with ${tokens} tokens after ${before}`]
  })
}

function checkScan({ keys, begun }: Survey, additions: readonly Addition[]): readonly string[] {
  const wrong = keys.find((key, at) => at > 0 && compareKeys(keys[at - 1] ?? '', key) >= 0)
  if (wrong !== undefined) return [`a scan yielded ${wrong} twice or out of order`]
  const found = new Set(keys)
  const missing = additions.find(({ key, outcome, ended }) => outcome === 'ok' && ended <= begun && !found.has(key))
  return missing === undefined ? [] : [`a scan missed ${missing.key}, which had been written before`]
}
