/** Commits transactions that have scanned ranges. The SQL function `expect_ranges` checks them under their maps' locks. */

import { rangeOfKey } from '../../../base/key/key-ranges.ts'
import type { Expectation, Fence, RangeExpectation, TransactionEffect } from '../../../contract/contract.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { effectsPassLine, parametersAfter } from '../write/effects.ts'
import { fenceValues } from '../write/writes.ts'

const CHECK = '@.expect_ranges($1, $2, $3, $4, $5, $6, $7, $8)'
/** Takes the result of {@link rangeValues}. */
export const CHECK_RANGES: Statement = { text: `SELECT ${CHECK}`, isWrite: false }
/** Takes the result of {@link rangeValues}, the arguments of `transact` and a ticket. Has no row if the fence is outdated. */
export const TRANSACT_WITH_RANGES: Statement = {
  text: `SELECT @.transact(${parametersAfter(4, 8)}) AS revision WHERE CASE WHEN ${effectsPassLine(12)} THEN ${CHECK} END`,
  isWrite: true,
}

/** @param written the maps of the commit's keys */
export function rangeValues(ranges: readonly RangeExpectation[], written: readonly string[], fence?: Fence): Values {
  return [
    ...fenceValues(fence),
    written,
    ranges.map(({ map }) => map),
    bytesArray(ranges.map(({ from }) => bytesOf(from))),
    bytesArray(ranges.map(({ until }) => bytesOf(until))),
    numbersArray(ranges.map(({ entries }) => entries.length)),
    numbersArray(ranges.flatMap(({ entries }) => entries.map(({ revision }) => revision))),
  ]
}

/** Returns the conditions of a commit as ranges, if it has nothing else. Then it needs no statement that writes. */
export function onlyRanges(effects: readonly TransactionEffect[]): readonly RangeExpectation[] | undefined {
  if (!effects.every((effect) => effect.type === 'expect' || effect.type === 'expectRange')) return undefined
  return effects.map((effect) => (effect.type === 'expect' ? asRange(effect) : effect))
}

function asRange({ map, key, ifRevision: revision }: Expectation): RangeExpectation {
  return { type: 'expectRange', map, ...rangeOfKey(key), entries: revision === 0n ? [] : [{ key, revision }] }
}
