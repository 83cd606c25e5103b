/** Generators for the options of messages and records. */

import type { FlowChildOptions, FlowOptions } from '../../../src/api/message/flow.ts'
import type { DeduplicateOptions, SendOptions } from '../../../src/api/message/queue.ts'
import type { PublishOptions } from '../../../src/api/message/topic.ts'
import { EPOCH } from '../../../src/testing/simulation/world/event-queue.ts'
import type { Actor, OptionsOf } from './actor.ts'
import { fenceOf } from './map-calls.ts'
import { durationOf, headersOf, keyOf, lastingOf } from './things.ts'

const DEDUPLICATE: OptionsOf<Omit<DeduplicateOptions, 'id'>> = {
  mode: (actor) => actor.pick('drop', 'replace', 'debounce', 'requeue'),
  window: durationOf,
  maxDelay: (actor) => actor.mostly([3125, 13_125], [0]),
}

/** Generators for the options of a message that a handler emits. */
export const EMITTED: OptionsOf<Omit<SendOptions, 'fence'>> = {
  key: keyOf,
  delay: durationOf,
  at: timeOf,
  ttl: lastingOf,
  priority: (actor) => actor.mostly([0, 1, 9], [-1, 10, 0.5]),
  maxAttempts: (actor) => actor.mostly([1, 2, 7], [0, 0.5]),
  retry: (actor) => actor.mostly<NonNullable<SendOptions['retry']>>([3000, { first: 3000 }], [-1, { factor: 0 }]),
  deduplicate: (actor) => ({ id: actor.mostly(['one', 'two', 'three'], ['']), ...actor.some(DEDUPLICATE) }),
  headers: headersOf,
}
export const SEND: OptionsOf<SendOptions> = { ...EMITTED, fence: fenceOf }
export const CHILD: OptionsOf<Omit<FlowChildOptions, 'fence'>> = {
  ...EMITTED,
  ifDead: (actor) => actor.pick('wait', 'continue', 'fail'),
}
export const FLOW: OptionsOf<FlowOptions> = {
  name: (actor) => actor.mostly(['yearly', 'monthly'], ['']),
  key: keyOf,
  // Let the parent of a flow expire after its children.
  ttl: (actor) => lastingOf(actor) + 1000,
  priority: EMITTED.priority,
  maxAttempts: EMITTED.maxAttempts,
  retry: EMITTED.retry,
  headers: headersOf,
}
export const PUBLISH: OptionsOf<PublishOptions> = { key: keyOf, headers: headersOf, fence: fenceOf }

/** Draws a calendar time, near or far. */
export function timeOf(actor: Actor): number {
  return actor.mostly(
    [EPOCH + 3000 + 10_000 * actor.random.below(20)],
    [0, -1, 2 ** 43, 2 ** 43 + 1, Number.POSITIVE_INFINITY],
  )
}
