/** `troupe map convert` and `troupe map accept`: the remedies for a changed definition. */

import {
  type Converting,
  catalogueOf,
  entryKey,
  fullWords,
  isSameMap,
  type MapIdentity,
  mapWords,
  shortName,
} from '../../../../api/data/map/catalogue.ts'
import type { NamedMap } from '../../../../api/data/map/listing.ts'
import { defineMap, type MapOptions } from '../../../../api/data/map/map.ts'
import { toolDefinition } from '../../../../api/data/map/map-kind.ts'
import { checkName } from '../../../../api/data/name.ts'
import type { ConversionProgress } from '../../../../api/runtime/conversion/copy.ts'
import { defined } from '../../../../base/argument.ts'
import { KIND } from '../../../operation/dataset.ts'
import { CLIENT_FLAGS, callOptions, onCluster, withClient } from '../../client/client-command.ts'
import { KIND_FLAG } from '../../client/dataset.ts'
import { meantMap } from '../../client/map-name.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { progressReporter } from '../../line/progress.ts'
import { failed, type Result } from '../../line/result.ts'

const PROGRESS_MS = 1000

const convert: Command = {
  name: 'map convert',
  summary: 'move the keys of a map to a new definition',
  parameters: ['MAP'],
  flags: {
    sharding: { value: 'SHARDING', help: 'the new sharding: hash, hash-range, range or directory' },
    placement: { value: 'NAME', help: 'the new placement; --sharding hash alone removes it' },
    'to-kind': { value: 'KIND', help: 'the new kind: strong (default), eventual or paxos' },
    stopped: { help: 'confirm that no program uses the eventual or Paxos map of the conversion' },
    cancel: { help: 'abandon the conversion of this map that has not ended' },
    ...KIND_FLAG,
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe map convert events --sharding range', "for defineMap('events', { sharding: 'range' })"],
    ['troupe map convert credits --placement shop', 'add or change a placement'],
    ['troupe map convert troupe/entity/wallet --placement shop', 'the entities of a definition'],
    ['troupe map convert events --cancel', 'go back to the old definition after an interruption'],
  ],
  notes: [
    `Once the conversion begins, writes under the old definition fail with CONVERTED. Once it ends, reads do too. Calls
under the new definition wait until all keys have moved. Keys keep their remaining time, and get new revisions.`,
    'If both definitions have a key, the later write stays. The map troupe/replaced/NAME gets the other value.',
    'After an interruption, run the same command again. Until then, neither definition accepts writes.',
    '--cancel deletes the copies, also in a full cluster. It is refused if the new definition had keys before.',
  ],
  run: (line, terminal) => {
    if (line.has('cancel')) return withClient(line, terminal, (client) => cancel(client, line))
    const to = targetOf(line)
    return withClient(line, terminal, (client) => convertTo(to, client, line, terminal))
  },
}

const accept: Command = {
  name: 'map accept',
  summary: 'let maps share a name',
  parameters: ['NAME'],
  flags: { ...KIND_FLAG, ...CLIENT_FLAGS },
  examples: [['troupe map accept events', 'events and events@+range both have keys on purpose']],
  notes: ['This covers the maps of this name that have keys now. To add an empty one, give its full name, or --kind.'],
  run: onCluster(async (client, line, terminal) => {
    const given = line.parameter(0)
    const name = shortName(given)
    checkName('the name of a map', name)
    const isNamed = given !== name || line.has('kind')
    const named = isNamed ? [await meantMap(client, line, terminal, { name: given, isChanged: false })] : []
    const others = (await namesakesOf(client, line, name)).filter((map) => !named.some((one) => isSameMap(one, map)))
    const maps = [...others, ...named].map((map) => ({ name: map.name, kind: map.kind }))
    if (maps.length < 2) return failed(`fewer than two maps with keys have the name ${name}: see 'troupe maps'`)
    await catalogueOf(client).set(entryKey('accepted', name), maps, callOptions(line))
    // A new revision of this entry makes HTTP servers look the name up again.
    await catalogueOf(client).update(entryKey('defined', name), (known = []) => known, callOptions(line))
    return { json: { maps }, text: `${maps.map(mapWords).join(' and ')} may share their name` }
  }),
}

export const CONVERT_COMMANDS: readonly Command[] = [convert, accept]

function targetOf(line: CommandLine): MapIdentity {
  const kind = line.read('to-kind', KIND)
  const place = defined({ sharding: line.text('sharding'), placement: line.text('placement') })
  const hasPlace = Object.keys(place).length > 0
  if (kind === undefined && !hasPlace)
    throw line.wrong('name the new definition with --sharding, --placement or --to-kind')
  if ((kind ?? 'strong') !== 'strong' && hasPlace)
    throw line.wrong('only a strong map can have --sharding or --placement')
  return { name: defineMap(shortName(line.parameter(0)), place as MapOptions).name, kind: kind ?? 'strong' }
}

async function convertTo(to: MapIdentity, client: Client, line: CommandLine, terminal: Terminal): Promise<Result> {
  const name = shortName(to.name)
  const begun = await begunConversion(client, line)
  const all = await namesakesOf(client, line, name)
  const others = all.filter((map) => !isSameMap(map, to))
  const isNamed = line.parameter(0) !== name || line.has('kind')
  const named = isNamed
    ? await meantMap(client, line, terminal, { name: line.parameter(0), isChanged: false })
    : undefined
  const from = named ?? begun?.from ?? others[0]
  if (begun === undefined && !isNamed && others.length > 1)
    throw line.wrong(`several maps have the name ${name}: write ${others.map(fullWords).join(' or ')}`)
  if (from === undefined || (begun === undefined && !others.some((map) => isSameMap(map, from)))) {
    if (others.length > 0 || all.length === 0) return failed(`${line.parameter(0)} has no keys: see 'troupe maps'`)
    return { json: { to, keys: 0 }, text: `${mapWords(to)} has all keys already` }
  }
  const report = progressReporter(terminal, PROGRESS_MS)
  const total = all.find((map) => isSameMap(map, from))?.keys
  const onProgress = ({ phase, keys }: ConversionProgress): void =>
    report(`${phase}: ${keys} of ${total ?? '?'} keys`, { done: keys, total })
  const options = { ...callOptions(line), stopped: line.has('stopped'), onProgress }
  const done = await client.cluster.convert(toolDefinition(from), toolDefinition(to), options)
  const { keys, replaced } = done
  const note = replaced && `troupe: both definitions had ${replaced.keys} keys: ${replaced.map} has their older values`
  const text = `moved ${keys} keys from ${mapWords(from)} to ${mapWords(to)}, and read each one back`
  return { json: { from: { name: from.name, kind: from.kind }, to, ...done }, text, note }
}

async function cancel(client: Client, line: CommandLine): Promise<Result> {
  const begun = await begunConversion(client, line)
  if (begun === undefined) return failed(`no conversion of ${line.parameter(0)} is under way: see 'troupe maps'`)
  const options = { ...callOptions(line), stopped: line.has('stopped'), cancel: true }
  await client.cluster.convert(toolDefinition(begun.from), toolDefinition(begun.to), options)
  return {
    json: { isCancelled: true },
    text: `cancelled: ${mapWords(begun.from)} has all keys, and takes writes again`,
  }
}

async function begunConversion(client: Client, line: CommandLine): Promise<Converting | undefined> {
  const key = entryKey('converting', line.parameter(0))
  return (await catalogueOf<Converting>(client).get(key, callOptions(line)))?.value
}

async function namesakesOf(client: Client, line: CommandLine, name: string): Promise<readonly NamedMap[]> {
  return (await client.cluster.maps(callOptions(line))).filter((map) => shortName(map.name) === name)
}
