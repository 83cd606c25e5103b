/** The texts by which callers name changes: tokens of sessions, and contexts of writes. */

import { badArgument } from '../../../base/argument.ts'
import { hashText } from '../../../base/binary/hash.ts'
import type { Dot, EventualItem } from '../../../contract/contract.ts'

/** Of how many lives (runs of nodes) a token names changes. It prefers those that the session has used last. */
const TOKEN_CHANGES = 64
const CHANGE = /^([0-9a-z]{1,11})-([0-9a-z]{1,11})$/

/**
 * Makes a token that names these changes, and those in the token `after`.
 *
 * @param seen further changes, as far as there is room
 */
export function tokenOf(after: string | undefined, changes: readonly Dot[], seen: readonly Dot[] = []): string {
  const newest = new Map<number, number>()
  for (const { life, number } of [...seen, ...readToken(after), ...changes]) {
    const known = newest.get(life) ?? 0
    newest.delete(life)
    newest.set(life, Math.max(known, number))
  }
  return textOf([...newest].slice(-TOKEN_CHANGES).map(([life, number]) => ({ life, number })))
}

/** Makes the tokens of writes. Most writes go to the same node, whose part of the text takes longest. */
export class WriteTokens {
  #life = 0
  #prefix = ''

  of(after: string | undefined, change: Dot): string {
    if (after !== undefined) return tokenOf(after, [change])
    if (change.life !== this.#life) {
      this.#life = change.life
      this.#prefix = `${change.life.toString(36)}-`
    }
    return this.#prefix + change.number.toString(36)
  }
}

/** @throws TroupeError `INVALID_ARGUMENT` for a text that is no token */
export function readToken(token: string | undefined): readonly Dot[] {
  if (token === undefined) return []
  const changes = typeof token === 'string' ? changesIn(token) : undefined
  if (changes === undefined) throw badArgument('after', 'the `token` of an earlier call', token)
  return changes
}

/** The last change of each item, for a token or a context. */
export function changesOf(items: readonly EventualItem[]): readonly Dot[] {
  return items.map(({ life, number, count }) => ({ life, number: count?.latest ?? number }))
}

/** Makes a context for a write that replaces these items. It names each part of a counter twice: see `Draft.settle`. */
export function contextOf(map: string, key: string, items: readonly EventualItem[]): string {
  const named = items.flatMap((item) => (item.count === undefined ? item : [item, item]))
  return `${placeOf(map, key)}:${textOf(changesOf(named))}`
}

/** @throws TroupeError `INVALID_ARGUMENT` for a text that is no context of this key */
export function readContext(map: string, key: string, context: string | undefined): readonly Dot[] {
  if (context === undefined) return []
  const [place, changes] = typeof context === 'string' ? context.split(':') : []
  const found = place === placeOf(map, key) && changes !== undefined ? changesIn(changes) : undefined
  if (found === undefined) throw badArgument('context', `the \`context\` of a read or conflict of '${key}'`, context)
  return found
}

function placeOf(map: string, key: string): string {
  return hashText(key, hashText(map)).toString(36)
}

function textOf(changes: readonly Dot[]): string {
  return changes.map(({ life, number }) => `${life.toString(36)}-${number.toString(36)}`).join('.')
}

function changesIn(text: string): readonly Dot[] | undefined {
  if (text === '') return []
  const found = text.split('.').map((part) => CHANGE.exec(part))
  const changes = found.flatMap((match) =>
    match === null ? [] : { life: Number.parseInt(match[1] ?? '', 36), number: Number.parseInt(match[2] ?? '', 36) },
  )
  const isValid = changes.length === found.length && changes.every(({ life, number }) => isSafe(life) && isSafe(number))
  return isValid ? changes : undefined
}

function isSafe(number: number): boolean {
  return Number.isSafeInteger(number)
}
