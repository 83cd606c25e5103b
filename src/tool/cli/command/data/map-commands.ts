/** `troupe maps` and `troupe map …`: list, read, write and watch maps. */

import type { Lifetime } from '../../../../api/data/map/expiry.ts'
import type { MapChange } from '../../../../api/data/map/map.ts'
import { hasCrdtValue, mapOfKind } from '../../../../api/data/map/map-kind.ts'
import { defined } from '../../../../base/argument.ts'
import { TroupeError } from '../../../../base/error.ts'
import { lossIn } from '../../../../base/value/lost-value.ts'
import { CLEAR_MAP, DELETE_KEY, GET_KEY, LIST_MAPS, SCAN_MAP, SET_KEY, WATCH_MAP } from '../../../operation/maps.ts'
import { CONFIRMED, commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import { onMap, READ_FLAG } from '../../client/with-map.ts'
import type { Command } from '../../line/command.ts'
import { following, listing, type Result } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { row, show } from '../../terminal/text.ts'
import { deletedResult, entryResult, SHOWN_AS, valueResult } from './key-result.ts'

const list = commandOf(LIST_MAPS, ON_CLUSTER, {
  name: 'maps',
  parameters: [],
  flags: { own: { help: "list Troupe's own maps too, whose names begin with troupe/" } },
  examples: [['troupe maps', 'one line per map']],
  notes: [
    'A map exists while it has keys.',
    `The full name of a map with \`sharding\` or a placement has a suffix, as in events@+range or credits@shop. All commands
but 'map clear' also take the short name events, and find the map of any kind. If several maps have the name, it means
the plain one, which has no options; if that is empty, give the full name or --kind. The full name of a plain map is
events@+hash.`,
  ],
  run: async ({ perform, line }) => {
    const shown = (await perform()).filter(({ name }) => line.has('own') || !name.startsWith('troupe/'))
    const hasOptions = shown.some((map) => optionsText(map) !== '')
    const rows = shown.map((map) => [map.name, String(map.keys), map.kind, ...(hasOptions ? [optionsText(map)] : [])])
    return listing(shown, 'there are no maps', [['MAP', 'KEYS', 'KIND', ...(hasOptions ? ['OPTIONS'] : [])], ...rows])
  },
})

const get = commandOf(GET_KEY, onMap('read', mapOfKind), {
  name: 'map get',
  parameters: ['MAP', 'KEY'],
  flags: READ_FLAG,
  examples: [
    ['troupe map get users ann', 'the newest value'],
    ['troupe map get users ann --read local', 'what the nearest replica holds, even without a majority'],
    ['troupe map get users ann --json', 'with its revision and receipt'],
  ],
  notes: [SHOWN_AS, 'If the key has no value, the exit code is 1, and with --json the revision is 0.'],
  run: async ({ perform, subject: map, input: { key }, line }) =>
    valueResult(map.name, key, await perform(defined({ read: line.readLevel('read') }))),
})

const set = commandOf(SET_KEY, onMap('change', mapOfKind), {
  name: 'map set',
  parameters: ['MAP', 'KEY', 'VALUE'],
  flags: VALUE_FLAGS,
  examples: [
    ['troupe map set greetings hello Hi', 'a text'],
    [`troupe map set users ann '{"age":7}' --json-value`, 'an object'],
    ['troupe map set users ann - < ann.txt', 'the text from standard input'],
    ['troupe map set users ann Ann --if-revision 0', 'only if the key is absent'],
    ['troupe map set sessions s1 ann --ttl 30m', 'a key that expires'],
    ['troupe map set numbers zero -- -1', 'a value that begins with -'],
  ],
  notes: [
    'Prints the revision when a majority has the value on disk (or as the durability of the cluster says).',
    'Each write sets the expiry of its key anew, unless it has --keep-ttl. With --ttl never, the key does not expire.',
  ],
  run: async ({ perform, subject: map, input: { key }, line, terminal }) => {
    const { revision, receipt } = await perform({ value: await givenValue(line, 2, terminal) })
    const text = revision === 0n ? 'written' : `revision ${revision}`
    return { json: { map: map.name, key, revision, receipt }, text }
  },
})

const remove = commandOf(DELETE_KEY, onMap('delete', mapOfKind), {
  name: 'map delete',
  parameters: ['MAP', 'KEY'],
  examples: [
    ['troupe map delete users ann', 'whatever its value'],
    ['troupe map delete users ann --if-revision 1700000000000000', 'only if it has not changed since'],
  ],
  notes: ['Deleting an absent key is not an error. With --json, "existed" is false then.'],
  run: async ({ perform, subject: map, input: { key } }) => {
    const { existed, revision, receipt } = await perform()
    const at = revision === 0n ? '' : ` at revision ${revision}`
    const text = existed ? `deleted${at}` : `'${key}' had no value in ${map.name}`
    return { json: { map: map.name, key, existed, revision, receipt }, text }
  },
})

const clear = commandOf(CLEAR_MAP, onMap('clear'), {
  name: 'map clear',
  parameters: ['MAP'],
  ...CONFIRMED,
  examples: [['troupe map clear users --yes', 'however many keys it has']],
  notes: [
    'Prints the number of deleted keys. Keys that are written at the same time may stay.',
    'A map with options needs its full name, such as events@+range, or --kind.',
  ],
  run: async ({ perform, subject: map }) => deletedResult(map, await perform()),
})

const scan = commandOf(SCAN_MAP, onMap('read', mapOfKind), {
  name: 'map scan',
  parameters: ['MAP'],
  flags: {
    from: { value: 'KEY', help: 'begin at this key; default: the first' },
    until: { value: 'KEY', help: 'end before this key; default: after the last' },
    reverse: { help: 'from the last key to the first' },
    ...READ_FLAG,
  },
  examples: [
    ['troupe map scan users', 'all entries'],
    ['troupe map scan users --prefix eu/ --limit 10', 'the first ten that begin with eu/'],
    ['troupe map scan users --reverse --limit 1', 'the last one'],
    ['troupe map scan users --json | jq .key', 'one JSON document per line'],
  ],
  notes: [SHOWN_AS],
  run: async function* ({ perform, subject: map, line }) {
    const range = { from: line.text('from'), until: line.text('until'), reverse: line.has('reverse') || undefined }
    let [keys, lost] = [0, 0]
    for await (const entry of perform(defined({ ...range, read: line.readLevel('read') }))) {
      const loss = lossIn(entry)
      keys++
      if (loss !== undefined) lost++
      yield loss === undefined ? entryResult(entry) : { note: `troupe: ${loss}` }
    }
    if (keys === 0) yield { note: await map.emptyNote() }
    if (lost > 0)
      throw new TroupeError('DATA_DAMAGED', `the scan lacks ${lost} of ${keys} keys: set them again, or delete them`)
  },
})

const watch = commandOf(WATCH_MAP, onMap('read'), {
  name: 'map watch',
  parameters: ['MAP'],
  isUntimed: true,
  flags: {
    from: { value: 'POSITION', help: 'begin after this revision or cursor; default: now' },
    limit: { value: 'N', help: 'end after N changes' },
  },
  examples: [
    ['troupe map watch users', 'from now on, until Ctrl-C'],
    ['troupe map watch users --json | jq .cursor', 'with --from, a cursor resumes after its change'],
    ['troupe map watch users --from 1700000000000000', 'all changes since this revision'],
  ],
  notes: [
    'Each line begins with set, delete or expired.',
    'When a node is lost, the watch continues on another node and misses no change.',
  ],
  awaits: (line) => `a change of the map ${line.parameter(0)}`,
  run: ({ perform, subject: map, line, terminal }) => {
    const signal = terminal.interruption()
    const position = line.text('from')
    const from = position !== undefined && /^\d+$/.test(position) ? BigInt(position) : position
    const changes = perform({ signal, ...defined({ from }) })
    let wantsNote = !line.has('json')
    // The watch must not wait for the note, or it would miss changes.
    void map.emptyNote().then((note) => note !== undefined && wantsNote && terminal.printError(note))
    return following(line, signal, changes, (change) => {
      wantsNote = false
      return changeResult(change)
    })
  },
})

export const MAP_COMMANDS: readonly Command[] = [list, get, set, remove, clear, scan, watch]

function optionsText({ ttl, limit }: Lifetime): string {
  const options = defined({ ttl, 'limit.keys': limit?.keys, 'limit.bytes': limit?.bytes })
  return Object.entries(options)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ')
}

function changeResult(change: MapChange<unknown>): Result {
  const { type, key } = change
  if (change.type !== 'set') return { json: change, text: row(type, key) }
  if (hasCrdtValue(change)) return { json: { type, key }, text: row(type, key, '(crdt value)') }
  return { json: change, text: () => row(type, key, show(change.value)) }
}
