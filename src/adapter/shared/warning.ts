/** Prints the warnings of adapters. */

import process from 'node:process'
import { DENIAL_MS, DenialRetry } from '../../call/denial.ts'
import { keptRules } from '../../contract/convention/retention.ts'
import { replacedRules } from '../../contract/errors.ts'
import { REAL_TIME } from './time.ts'

export function warn(code: string, message: string): void {
  process.emitWarning(message, { type: 'TroupeWarning', code })
}

/**
 * Lets a watch or subscription outlast short denials, and warns at the beginning of each.
 *
 * @param what the loop, such as "the watch of 'users'"
 */
export function denialRetry(what: string, translate?: (error: unknown) => unknown): DenialRetry {
  const report = ({ message }: Error, isNew: boolean): void => {
    if (isNew) warn('TROUPE_DENIED', `${what} is denied, and tries again for ${DENIAL_MS / 1000} s: ${message}`)
  }
  return new DenialRetry(REAL_TIME, { limitMs: DENIAL_MS, pauseMs: 500, report, translate })
}

/**
 * Warns if the rules of a queue or topic have changed.
 *
 * @param what such as `queue 'orders'`
 * @param before the rules that an earlier definition has set; undefined if there was none
 */
export function warnOfChanges(what: string, before: object | undefined, given: object): void {
  if (before === undefined) return
  const rules = keptRules(given, before)
  const old = new Map<string, unknown>(Object.entries(keptRules(before)))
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
  warn('RULES_REPLACED', replacedRules(what, rules, changed))
}
