/** Prints a warning when a definition has replaced the rules of another one. */

import { emitWarning } from 'node:process'
import { replacedRules } from '../../contract/errors.ts'

/**
 * Warns if the rules of a queue or topic have changed.
 *
 * @param what such as `queue 'orders'`
 * @param before the rules that an earlier definition has set; undefined if there was none
 */
export function warnOfChanges(what: string, before: object | undefined, rules: object): void {
  if (before === undefined) return
  const old = new Map<string, unknown>(Object.entries(before))
  const next = new Map<string, unknown>(Object.entries(rules))
  const names = new Set([...old.keys(), ...next.keys()])
  warnOfReplaced(
    what,
    rules,
    [...names].filter((rule) => old.get(rule) !== next.get(rule)),
  )
}

/** @param changed the names of the rules that were different */
export function warnOfReplaced(what: string, rules: object, changed: readonly string[]): void {
  if (changed.length === 0) return
  emitWarning(replacedRules(what, rules, changed), { type: 'TroupeWarning', code: 'RULES_REPLACED' })
}
