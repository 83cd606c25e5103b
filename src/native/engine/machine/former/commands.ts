/** The commands that old log entries lack. */

import { BINDING_COMMAND } from '../../../format/command/binding.ts'
import { COMMAND } from '../../../format/command/command.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import { INTERVAL_COMMAND } from '../../../format/command/interval.ts'
import { KEY_COMMAND } from '../../../format/command/key.ts'
import { LEASE_COMMAND } from '../../../format/command/lease.ts'
import {
  FIRST_LEVEL,
  LEVEL_0_1,
  LEVEL_0_2,
  LEVEL_0_3,
  LEVEL_0_4,
  LEVEL_0_5,
  type Level,
} from '../../../format/command/level.ts'
import { MARK_COMMAND } from '../../../format/command/map-mark.ts'
import { MIGRATION_COMMAND } from '../../../format/command/migration.ts'
import { QUEUE_COMMAND } from '../../../format/command/queue.ts'
import { SCHEDULE_COMMAND } from '../../../format/command/schedule.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'

/** The kinds that each level has added. */
const ADDED: readonly (readonly [level: Level, kinds: readonly number[]])[] = [
  [
    LEVEL_0_1,
    [QUEUE_COMMAND.queueDelete, QUEUE_COMMAND.confirm, TOPIC_COMMAND.topicDelete, TOPIC_COMMAND.topicConfirm],
  ],

  [LEVEL_0_2, [COMMAND.endSession, COMMAND.carry, COMMAND.restore, COMMAND.splice, COMMAND.clear, COMMAND.expect]],
  [LEVEL_0_2, [QUEUE_COMMAND.startFlow, QUEUE_COMMAND.childLost, QUEUE_COMMAND.sendAll, QUEUE_COMMAND.acknowledgeAll]],
  [LEVEL_0_2, [QUEUE_COMMAND.postpone, QUEUE_COMMAND.discard, QUEUE_COMMAND.forget, SCHEDULE_COMMAND.schedulePut]],
  [LEVEL_0_2, [TOPIC_COMMAND.groupKeep, TOPIC_COMMAND.groupDelete, LEASE_COMMAND.leaseRemaining]],
  // Released versions execute `sessions` at every level.
  [LEVEL_0_2, Object.values(INTERVAL_COMMAND).filter((kind) => kind !== INTERVAL_COMMAND.sessions)],

  [LEVEL_0_3, [COMMAND.bundle, MARK_COMMAND.mark, MARK_COMMAND.convey, MIGRATION_COMMAND.mark, MIGRATION_COMMAND.load]],
  [LEVEL_0_3, [...Object.values(KEY_COMMAND), ...Object.values(BINDING_COMMAND), ...Object.values(INTENT_COMMAND)]],

  [LEVEL_0_4, [COMMAND.skip, COMMAND.expectRange, MARK_COMMAND.conveySince, MARK_COMMAND.expectStep]],
  [LEVEL_0_4, [TOPIC_COMMAND.withdraw, LEASE_COMMAND.ephemeral, MIGRATION_COMMAND.pause]],

  [LEVEL_0_5, [QUEUE_COMMAND.purgeKey, QUEUE_COMMAND.hold]],
]

/** The first level whose entries have this kind of command. */
export function firstLevelOf(kind: number): Level {
  return ADDED.find(([, kinds]) => kinds.includes(kind))?.[0] ?? FIRST_LEVEL
}
