/** A Troupe on any driver, in virtual time. */

import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'

export function openWith(driver: FacetDriver, time: EventQueue = new EventQueue()): Troupe {
  return createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7) })
}
