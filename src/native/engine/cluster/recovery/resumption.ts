/** The first log entries of a group after a recovery. They run before any call of a client. */

import type { WallMillis } from '../../../../base/time.ts'
import { BatchWriter, type LeaderMicros, nameShard } from '../../../format/command/batch.ts'
import { anonymousCommand, COMMAND } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import type { Missed } from './findings.ts'

/** How much later the new shard map and list of members are than the known ones: the lost nodes may have known later ones. */
export const LATER: number = 2 ** 20

/** How much later the term of a recovered group is than the known ones. No entry of a lost node may look like a new one. */
export const TERMS_LATER = 1024

export interface Resumption {
  readonly now: WallMillis
  readonly level: Level
  readonly missed: readonly Missed[]
  /** Further commands for each shard. */
  readonly commands: readonly Uint8Array[]
}

/** Returns an entry for each shard of a group. The entries have no time, so that no single clock lets data expire. */
export function resumingEntries(shards: readonly number[], resumption: Resumption): readonly Uint8Array[] {
  const { now, level, missed, commands } = resumption
  const skip = anonymousCommand(COMMAND.skip, (writer) => writer.u53(Math.floor(now * 1000)))
  return shards.flatMap((shard, at) => {
    const carried = missed.filter(({ target }) => target === shard).map(carryCommand)
    const entries = entriesOf([skip, ...carried, ...commands], level)
    return at === 0 ? entries : entries.map((entry) => nameShard(entry, shard))
  })
}

/** Returns one entry with these commands; none without commands. */
export function entriesOf(
  commands: readonly Uint8Array[],
  level: Level,
  time: LeaderMicros = 0,
): readonly Uint8Array[] {
  const batch = new BatchWriter()
  for (const command of commands) batch.add(command)
  return commands.length === 0 ? [] : [batch.finish(time, level)]
}

/** The command settles nothing, and waits for no earlier one. */
function carryCommand({ source, sequence, command }: Missed): Uint8Array {
  return anonymousCommand(COMMAND.carry, (writer) => {
    writer.u32(source)
    for (const number of [0, sequence, 0]) writer.u53(number)
    writer.raw(Uint8Array.from(command))
  })
}
