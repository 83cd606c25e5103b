/** `troupe split`, `merge` and `resize`: change the shards of a map that is sharded by ranges. */

import { isHashRanged, isRanged } from '../base/ranged-name.ts'
import { defineMap } from '../data/map.ts'
import { placeOf } from '../data/name.ts'
import type { OrderedMap } from '../runtime/members.ts'
import type { Troupe } from '../runtime/troupe.ts'
import { CLIENT_FLAGS, callOptions, withClient } from './client-command.ts'
import type { Command, Terminal } from './command.ts'
import type { CommandLine } from './command-line.ts'
import { EXIT } from './failure.ts'

const FLAGS = {
  map: { value: 'MAP', help: "a map with `sharding: 'range'` (required), such as events" },
  ...CLIENT_FLAGS,
}

const split: Command = {
  name: 'split',
  summary: 'let a new shard take the keys of a map from one key on',
  parameters: ['KEY'],
  flags: FLAGS,
  examples: [['troupe split 2026-07 --map events', 'the keys from 2026-07 on get a shard of their own']],
  notes: [
    `Programs go on reading and writing meanwhile. If the command is interrupted, the split goes on; 'troupe status' shows
the new shard.`,
  ],
  run: (line, terminal) => {
    const map = mapOf('split', line)
    return withClient(line, terminal, async (client) => {
      await checkMap(client, map, line, terminal)
      await client.splitMap(map, line.parameter(0), callOptions(line))
      await terminal.print(`a new shard has the keys of ${line.text('map')} from ${line.parameter(0)} on`)
      return EXIT.done
    })
  },
}

const merge: Command = {
  name: 'merge',
  summary: 'give the keys of the shard that begins at a key to the shard before it',
  parameters: ['KEY'],
  flags: FLAGS,
  examples: [['troupe merge 2026-07 --map events', "undoes 'troupe split 2026-07 --map events'"]],
  notes: ["Programs go on reading and writing meanwhile. 'troupe where' says at which key a shard begins."],
  run: (line, terminal) => {
    const map = mapOf('merge', line)
    return withClient(line, terminal, async (client) => {
      await checkMap(client, map, line, terminal)
      await client.mergeMap(map, line.parameter(0), callOptions(line))
      await terminal.print(`no shard of ${line.text('map')} begins at ${line.parameter(0)}`)
      return EXIT.done
    })
  },
}

const resize: Command = {
  name: 'resize',
  summary: "change the number of shards of a map with `sharding: 'hash-range'`",
  parameters: ['MAP'],
  flags: { shards: { value: 'COUNT', help: 'the new number of shards (required), from 1 to 256' }, ...CLIENT_FLAGS },
  examples: [['troupe resize users --shards 32', 'each shard has an equal part of the keys']],
  notes: ['Programs go on reading and writing meanwhile. If the command is interrupted, run it again.'],
  run: (line, terminal) => {
    const [given, shards] = [line.parameter(0), line.count('shards', 1)]
    if (shards === undefined) throw line.wrong("'resize' needs --shards COUNT")
    const map: OrderedMap = given.includes('@')
      ? { kind: 'map', name: given }
      : defineMap(given, { sharding: 'hash-range' })
    return withClient(line, terminal, async (client) => {
      await checkMap(client, map, line, terminal)
      await client.resizeMap(map, shards, callOptions(line))
      await terminal.print(`${map.name} has ${shards} ${shards === 1 ? 'shard' : 'shards'}`)
      return EXIT.done
    })
  },
}

export const RANGE_COMMANDS: readonly Command[] = [split, merge, resize]

function mapOf(command: string, line: CommandLine): OrderedMap {
  const given = line.text('map')
  if (given === undefined) throw line.wrong(`'${command}' needs --map MAP: a shard can have keys of several maps`)
  const map = defineMap(isRanged(given) ? placeOf(given).name : given, { sharding: 'range' })
  return isRanged(given) ? { kind: 'map', name: given } : map
}

/** Refuses a map without keys if one of another kind has its name. Otherwise an empty map may be divided in advance. */
async function checkMap(
  client: Pick<Troupe, 'maps'>,
  { name }: OrderedMap,
  line: CommandLine,
  terminal: Terminal,
): Promise<void> {
  const maps = await client.maps(callOptions(line))
  if (maps.some((map) => map.name === name)) return
  const short = placeOf(name).name
  const other = maps.find((map) => placeOf(map.name).name === short)
  if (other === undefined) return terminal.print(`${name} has no keys yet; 'troupe maps' lists the maps that have some`)
  const sharding = isHashRanged(name) ? 'hash-range' : 'range'
  throw line.wrong(
    `${name} has no keys, and ${other.name} is sharded in another way: copy it to a map with \`sharding: '${sharding}'\``,
  )
}
