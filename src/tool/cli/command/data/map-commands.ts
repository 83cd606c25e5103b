/** `troupe maps` and `troupe map …`: list, read, write and watch maps. */

import { defineMap, type MapChange, type TroupeMap, type Versioned } from '../../../../api/data/map/map.ts'
import { hasCrdtValue, type KindEntry } from '../../../../api/data/map/map-kind.ts'
import { checkName, placeOf } from '../../../../api/data/name.ts'
import { defined } from '../../../../base/argument.ts'
import { CLIENT_FLAGS, callOptions, onCluster, UNTIMED_FLAGS, withClient } from '../../client/client-command.ts'
import { KIND_FLAG, mapNamed } from '../../client/dataset.ts'
import { fullMapName } from '../../client/map-name.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { listing, type Result, type Results } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { row, show } from '../../terminal/text.ts'

const READ_FLAG: Flags = {
  read: { value: 'LEVEL', help: 'linearizable (default), local, or the greatest age allowed, such as 500ms' },
}
const IF_REVISION_FLAG: Flags = {
  'if-revision': {
    value: 'N',
    help: 'write only if the key has this revision, else fail with CONFLICT; 0: only if the key is absent',
  },
}
const PREFIX_FLAG: Flags = { prefix: { value: 'TEXT', help: 'only keys that begin with this' } }

const SHOWN_AS = `Texts are printed as they are, other values as JSON. Values that JSON lacks (dates, sets, bytes)
are printed as Node prints them. With --json, bytes become base64, sets and maps become lists, and revisions become
texts of digits. If a key has values in conflict, the newest one is printed, and --json has the rest in "others".`

const list: Command = {
  name: 'maps',
  summary: 'list the maps and the number of their keys',
  parameters: [],
  flags: {
    own: { help: "list Troupe's own maps too, whose names begin with troupe/" },
    ...CLIENT_FLAGS,
  },
  examples: [['troupe maps', 'one line per map']],
  notes: [
    'A map exists while it has keys.',
    `The full name of a map with \`sharding\` or a placement has a suffix, as in events@+range or credits@shop. Commands
that only read also accept the short name events, unless a map with keys has that name. Commands that write or delete
refuse a short name, and all refuse the name of an eventual or Paxos map without --kind. To reach an empty map that is
sharded by hash beside these, call it events@+hash.`,
  ],
  run: onCluster(async (client, line) => {
    const found = await client.cluster.maps(callOptions(line))
    const shown = found.filter(({ name }) => line.has('own') || !name.startsWith('troupe/'))
    const rows = shown.map(({ name, keys, kind }) => [name, String(keys), kind])
    return listing(shown, 'there are no maps', [['MAP', 'KEYS', 'KIND'], ...rows])
  }),
}

const get: Command = {
  name: 'map get',
  summary: 'print the value of a key',
  parameters: ['MAP', 'KEY'],
  flags: { ...READ_FLAG, ...KIND_FLAG, ...CLIENT_FLAGS },
  examples: [
    ['troupe map get users ann', 'the newest value'],
    ['troupe map get users ann --read local', 'what the nearest replica holds, even without a majority'],
    ['troupe map get users ann --json', 'with its revision and receipt'],
  ],
  notes: [SHOWN_AS, 'If the key has no value, the exit code is 1, and with --json the revision is 0.'],
  run: withMap('read', getValue),
}

const set: Command = {
  name: 'map set',
  summary: 'store a value',
  parameters: ['MAP', 'KEY', 'VALUE'],
  flags: {
    ...VALUE_FLAGS,
    ...IF_REVISION_FLAG,
    ...KIND_FLAG,
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe map set greetings hello Hi', 'a text'],
    [`troupe map set users ann '{"age":7}' --json-value`, 'an object'],
    ['troupe map set users ann - < ann.txt', 'the text from standard input'],
    ['troupe map set users ann Ann --if-revision 0', 'only if the key is absent'],
    ['troupe map set numbers zero -- -1', 'a value that begins with -'],
  ],
  notes: ['Prints the revision when a majority has the value on disk (or as the durability of the cluster says).'],
  run: withMap('change', setValue),
}

const remove: Command = {
  name: 'map delete',
  summary: 'remove a key',
  parameters: ['MAP', 'KEY'],
  flags: { ...IF_REVISION_FLAG, ...KIND_FLAG, ...CLIENT_FLAGS },
  examples: [
    ['troupe map delete users ann', 'whatever its value'],
    ['troupe map delete users ann --if-revision 1700000000000000', 'only if it has not changed since'],
  ],
  notes: ['Deleting an absent key is no error. With --json, "existed" is false then.'],
  run: withMap('change', deleteKey),
}

const clear: Command = {
  name: 'map clear',
  summary: 'delete a map with all its keys',
  parameters: ['MAP'],
  flags: { yes: { help: 'confirm the deletion (required)' }, ...CLIENT_FLAGS },
  examples: [['troupe map clear users --yes', 'however many keys it has']],
  notes: ['Prints the number of deleted keys. Keys that are written at the same time may stay.'],
  run: withMap('change', async (map, line) => {
    if (!line.has('yes')) throw line.wrong(`'map clear' cannot be undone: confirm it with --yes`)
    const keys = await map.clear(callOptions(line))
    return { json: { map: map.name, keys }, text: `deleted ${keys} keys` }
  }),
}

const scan: Command = {
  name: 'map scan',
  summary: 'print keys and values in key order',
  parameters: ['MAP'],
  flags: {
    ...PREFIX_FLAG,
    from: { value: 'KEY', help: 'begin at this key; default: the first' },
    until: { value: 'KEY', help: 'end before this key; default: after the last' },
    reverse: { help: 'from the last key to the first' },
    limit: { value: 'N', help: 'print at most N; default: all' },
    ...READ_FLAG,
    ...KIND_FLAG,
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe map scan users', 'all entries'],
    ['troupe map scan users --prefix eu/ --limit 10', 'the first ten that begin with eu/'],
    ['troupe map scan users --reverse --limit 1', 'the last one'],
    ['troupe map scan users --json | jq .key', 'one JSON document per line'],
  ],
  notes: [SHOWN_AS],
  run: withMap('read', scanMap),
}

const watch: Command = {
  name: 'map watch',
  summary: 'print changes as they happen, until Ctrl-C',
  parameters: ['MAP'],
  flags: {
    ...PREFIX_FLAG,
    from: { value: 'POSITION', help: 'begin after this revision or cursor; default: now' },
    limit: { value: 'N', help: 'end after N changes' },
    ...UNTIMED_FLAGS,
  },
  examples: [
    ['troupe map watch users', 'from now on'],
    ['troupe map watch users --json | jq .cursor', 'with --from, a cursor resumes after its change'],
    ['troupe map watch users --from 1700000000000000', 'all changes since this revision'],
  ],
  notes: ['When a node is lost, the watch continues on another node and misses no change.'],
  run: withMap('read', watchMap),
}

export const MAP_COMMANDS: readonly Command[] = [list, get, set, remove, clear, scan, watch]

type AnyMap = TroupeMap<unknown>

/** Runs a command on the map that its first parameter names. */
function withMap(
  access: 'read' | 'change',
  use: (map: AnyMap, line: CommandLine, terminal: Terminal) => Results,
): Command['run'] {
  return (line, terminal) => {
    const given = { name: line.parameter(0), isChanged: access === 'change' }
    checkName('the name of a map', placeOf(given.name).name)
    return withClient(line, terminal, async (client: Client) => {
      const full = await fullMapName(client, line, terminal, given)
      const { name, ...place } = placeOf(full)
      if ((line.text('kind') ?? 'strong') === 'strong') return use(client.map(defineMap(name, place)), line, terminal)
      // Such a map refuses the options that it does not have.
      return use(Object.assign(mapNamed(client, line, full), { name: full }) as AnyMap, line, terminal)
    })
  }
}

async function getValue(map: AnyMap, line: CommandLine): Promise<Result> {
  const key = line.parameter(1)
  const options = { ...callOptions(line), ...defined({ read: line.readLevel('read') }) }
  const found: (Versioned<unknown> & Pick<KindEntry, 'others'>) | undefined = await map.get(key, options)
  const { value, revision, receipt } = found ?? { value: null, revision: 0n, receipt: undefined }
  const json = { map: map.name, key, value, others: found?.others, revision, receipt }
  if (found === undefined) return { json, note: `'${key}' has no value in ${map.name}`, exitCode: EXIT.failed }
  return { json, text: () => show(value), note: conflictNote({ key, ...found }) }
}

async function setValue(map: AnyMap, line: CommandLine, terminal: Terminal): Promise<Result> {
  const key = line.parameter(1)
  const { revision, receipt } = await map.set(key, await givenValue(line, 2, terminal), writeOptions(line))
  return { json: { map: map.name, key, revision, receipt }, text: revision === 0n ? 'written' : `revision ${revision}` }
}

async function deleteKey(map: AnyMap, line: CommandLine): Promise<Result> {
  const key = line.parameter(1)
  const { existed, revision, receipt } = await map.delete(key, writeOptions(line))
  const at = revision === 0n ? '' : ` at revision ${revision}`
  const text = existed ? `deleted${at}` : `'${key}' had no value in ${map.name}`
  return { json: { map: map.name, key, existed, revision, receipt }, text }
}

async function* scanMap(map: AnyMap, line: CommandLine): AsyncGenerator<Result> {
  const entries = map.scan({
    ...callOptions(line),
    ...defined({ prefix: line.text('prefix'), from: line.text('from'), until: line.text('until') }),
    ...defined({ limit: line.count('limit'), read: line.readLevel('read'), reverse: line.has('reverse') || undefined }),
  })
  for await (const entry of entries) {
    const { key } = entry
    if (hasCrdtValue(entry)) yield { json: { key }, text: row(key, '(crdt value)'), note: conflictNote(entry) }
    else yield { json: entry, text: () => row(key, show(entry.value)), note: conflictNote(entry) }
  }
}

function conflictNote({ key, others }: KindEntry): string | undefined {
  return others && `troupe: '${key}' has ${others.length + 1} values in conflict: --json prints all of them`
}

async function* watchMap(map: AnyMap, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const signal = terminal.interruption()
  const position = line.text('from')
  const from = position !== undefined && /^\d+$/.test(position) ? BigInt(position) : position
  const limit = line.count('limit', 1) ?? Number.POSITIVE_INFINITY
  const changes = map.watch({ signal, ...defined({ prefix: line.text('prefix'), from }) })
  let seen = 0
  try {
    for await (const change of changes) {
      yield { json: change, text: () => changeText(change) }
      if (++seen >= limit) break
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

function changeText(change: MapChange<unknown>): string {
  return change.type === 'set' ? row('set', change.key, show(change.value)) : row('delete', change.key)
}

function writeOptions(line: CommandLine): { readonly timeout?: number; readonly ifRevision?: bigint } {
  return { ...callOptions(line), ...defined({ ifRevision: line.revision('if-revision') }) }
}
