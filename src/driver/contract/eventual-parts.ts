/** The kinds and times of the items that eventually consistent maps consist of, for the handles of applications. */

export { timeOfStamp } from '../../protocol/causality/hybrid-clock.ts'
export { KIND } from '../../protocol/eventual/item.ts'
export { checkWhole, isLeftOut } from '../../protocol/eventual/reading.ts'
