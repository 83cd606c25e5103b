/** The kinds and times of the items that eventually consistent maps consist of, for the handles of applications. */

export { timeOfStamp } from '../../base/causality/hybrid-clock.ts'
export { checkWhole, isLeftOut } from '../../native/engine/protocol/eventual/reading.ts'
export { KIND } from '../model/eventual/item.ts'
