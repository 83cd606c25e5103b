/** `troupe split`, `merge` and `resize`: change the shards of a map that is sharded by ranges. */

import { checkName, placeOf } from '../../../../api/data/name.ts'
import type { OrderedMap } from '../../../../api/runtime/shards.ts'
import type { Troupe } from '../../../../api/runtime/troupe.ts'
import { comparePoints, type KeyPoint, pointOf } from '../../../../base/key/key-interval.ts'
import { isHashRanged, isRanged } from '../../../../base/key/ranged-name.ts'
import { outsideTenants } from '../../../../base/key/tenant.ts'
import type { ClusterStatus } from '../../../../contract/contract.ts'
import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import { storedMapName } from '../../client/map-name.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import type { Results } from '../../line/result.ts'
import { showingMoves } from './move-progress.ts'

const MOVE_FLAGS = {
  ...CLIENT_FLAGS,
  timeout: { value: 'DURATION', help: 'wait no longer than this for the keys to move; default: no limit' },
}
const FLAGS = {
  map: { value: 'MAP', help: "a map with `sharding: 'range'` or `'directory'` (required), such as events" },
  ...MOVE_FLAGS,
}

const split: Command = {
  name: 'split',
  summary: 'move the keys of a map from KEY on to a new shard',
  parameters: ['KEY'],
  flags: FLAGS,
  examples: [['troupe split 2026-07 --map events', 'the keys from 2026-07 on get a shard of their own']],
  notes: [
    `Programs go on reading and writing meanwhile. If the command is interrupted, the split goes on; 'troupe status' shows
the new shard.`,
    "The keys of a tenant stay together: with `sharding: 'directory'`, a split at acme/m cuts all such maps at acme/.",
  ],
  run: (line, terminal) => changeBorder('split', line, terminal),
}

const merge: Command = {
  name: 'merge',
  summary: 'merge the shard that begins at KEY into the shard before it',
  parameters: ['KEY'],
  flags: FLAGS,
  examples: [['troupe merge 2026-07 --map events', "undoes 'troupe split 2026-07 --map events'"]],
  notes: ["Programs go on reading and writing meanwhile. 'troupe where' says at which key a shard begins."],
  run: (line, terminal) => changeBorder('merge', line, terminal),
}

const resize: Command = {
  name: 'resize',
  summary: "change the number of shards of a map with `sharding: 'hash-range'`",
  parameters: ['MAP'],
  flags: { shards: { value: 'COUNT', help: 'the new number of shards (required), from 1 to 256' }, ...MOVE_FLAGS },
  examples: [['troupe resize users --shards 32', 'each shard has an equal part of the keys']],
  notes: ['Programs go on reading and writing meanwhile. If the command is interrupted, run it again.'],
  run: (line, terminal) => {
    const [given, shards] = [line.parameter(0), line.count('shards', 1)]
    if (shards === undefined) throw line.wrong("'resize' needs --shards COUNT")
    checkName('the name of a map', placeOf(given).name)
    return withClient(line, terminal, async (client) => {
      const map = await findMap(client, { given, sharding: 'hash-range' }, line, terminal)
      await showingMoves(client, terminal, client.cluster.resize(map, shards, callOptions(line)))
      return { json: { map: map.name, shards }, text: `${map.name} has ${shards} ${shards === 1 ? 'shard' : 'shards'}` }
    })
  },
}

export const RANGE_COMMANDS: readonly Command[] = [split, merge, resize]

/** The result of a split or a merge, as `--json` prints it. */
interface Border {
  readonly map: string
  /** The key at the border. In a directory, it is the beginning of the given key's tenant. */
  readonly key: string
  /** False if the border was there before a split, or was not there before a merge. */
  readonly isChanged: boolean
}

function changeBorder(command: 'split' | 'merge', line: CommandLine, terminal: Terminal): Results {
  const [given, key] = [line.text('map'), line.parameter(0)]
  if (given === undefined) throw line.wrong(`'${command}' needs --map MAP: a shard can have keys of several maps`)
  checkName('the name of a map', placeOf(given).name)
  return withClient(line, terminal, async (client) => {
    const map = await findMap(client, { given, sharding: 'range' }, line, terminal)
    if (isHashRanged(map.name))
      throw line.wrong(`${map.name} is sharded by ranges of hashes: use 'troupe resize ${placeOf(map.name).name}'`)
    const point = outsideTenants(pointOf(storedMapName(map.name, line, terminal), key))
    const hadBorder = hasBorder(await client.cluster.status(callOptions(line)), point)
    await showingMoves(client, terminal, client.cluster[command](map, key, callOptions(line)))
    const border = { map: map.name, key: point.key, isChanged: hadBorder === (command === 'merge') }
    return { json: border, text: borderText(command, border) }
  })
}

function hasBorder({ groups }: ClusterStatus, point: KeyPoint): boolean {
  const borders = groups.flatMap(({ from, further = [] }) => (from === undefined ? [] : [from, ...further]))
  return borders.some((border) => comparePoints(border, point) === 0)
}

function borderText(command: 'split' | 'merge', { map, key, isChanged }: Border): string {
  if (command === 'split')
    return isChanged
      ? `a new shard has the keys of ${map} from ${key} on`
      : `a shard of ${map} begins at ${key} already`
  return isChanged
    ? `merged the shard of ${map} that began at ${key} with the shard before it`
    : `nothing was merged, because no shard of ${map} begins at ${key}: 'troupe where' says where a shard begins`
}

/**
 * Finds the map with keys that a full or short name means. Refuses a map without keys if one of another kind has its
 * name. Otherwise an empty map may be divided in advance.
 */
async function findMap(
  client: Pick<Troupe, 'cluster'>,
  { given, sharding }: { readonly given: string; readonly sharding: 'range' | 'hash-range' },
  line: CommandLine,
  terminal: Terminal,
): Promise<OrderedMap> {
  const { name: short, placement } = placeOf(given)
  if (placement !== undefined && !isRanged(given))
    throw line.wrong(`the map must have a name such as ${short} or ${short}@+${sharding}, got '${given}'`)
  const name = placement === undefined ? `${short}@+${sharding}` : given
  const names = (await client.cluster.maps(callOptions(line))).map((map) => map.name)
  if (names.includes(name)) return { kind: 'map', name }
  const [other, another] = names.filter((each) => placeOf(each).name === short)
  if (other === undefined) {
    const note = `${name} has no keys yet; 'troupe maps' lists the maps that have some`
    if (line.has('json')) terminal.printError(note)
    else await terminal.print(note)
    return { kind: 'map', name }
  }
  if (sharding === 'range' && placement === undefined && another === undefined && isRanged(other))
    return { kind: 'map', name: other }
  throw line.wrong(
    `${name} has no keys, and ${other} is sharded in another way: correct the name, or copy the keys to ${name}`,
  )
}
