/** `troupe map …`: the commands that read and change a key in one step, or that take many keys. */

import { defined } from '../../../../base/argument.ts'
import {
  DELETE_MANY,
  GET_AND_DELETE,
  GET_AND_SET,
  GET_MANY,
  INCREMENT,
  SET_MANY,
  TOUCH_KEY,
} from '../../../operation/maps.ts'
import { commandOf } from '../../client/operation-command.ts'
import { onMap, READ_FLAG } from '../../client/with-map.ts'
import type { Command } from '../../line/command.ts'
import { EXIT } from '../../line/failure.ts'
import { givenValue, JSON_VALUE_FLAG, parseValue, VALUE_FLAGS } from '../../line/value.ts'
import { deletedResult, entryResult, SHOWN_AS, valueResult } from './key-result.ts'

const EACH_ALONE = "Each key is a write of its own. To write all keys or none, use 'troupe transaction'."

const touch = commandOf(TOUCH_KEY, onMap('change'), {
  name: 'map touch',
  parameters: ['MAP', 'KEY'],
  examples: [
    ['troupe map touch sessions s1 --ttl 30m', 'the key expires in half an hour'],
    ['troupe map touch sessions s1 --ttl never', 'the key stays until it is deleted'],
  ],
  notes: ['The value stays as it is, and gets a new revision. If the key has no value, the exit code is 1.'],
  run: async ({ perform, subject: map, input: { key } }) => {
    const json = { map: map.name, key, ...(await perform()) }
    if (json.existed) return { json, text: json.revision === 0n ? 'written' : `revision ${json.revision}` }
    return { json, note: `'${key}' has no value in ${map.name}`, exitCode: EXIT.failed }
  },
})

const increment = commandOf(INCREMENT, onMap('change'), {
  name: 'map increment',
  parameters: ['MAP', 'KEY'],
  examples: [
    ['troupe map increment visits home', 'an absent key counts as 0'],
    ['troupe map increment stock sku-1 --by -2 --min 0', 'only if two are left'],
  ],
  notes: [`A counter is a number, not a text: set one with 'troupe map set stock sku-1 10 --json-value'.`],
  run: async ({ perform, subject: map, input: { key } }) => valueResult(map.name, key, await perform()),
})

const getAndSet = commandOf(GET_AND_SET, onMap('change'), {
  name: 'map get-and-set',
  parameters: ['MAP', 'KEY', 'VALUE'],
  flags: VALUE_FLAGS,
  examples: [['troupe map get-and-set releases live v2', 'prints the release that was live']],
  notes: ['For a new key, the command prints no value, and with --json the revision is 0.', SHOWN_AS],
  run: async ({ perform, subject: map, input: { key }, line, terminal }) => {
    const old = await perform({ value: await givenValue(line, 2, terminal) })
    const note = old === undefined ? `'${key}' had no value in ${map.name}` : undefined
    return { ...valueResult(map.name, key, old), note, exitCode: EXIT.done }
  },
})

const getAndDelete = commandOf(GET_AND_DELETE, onMap('delete'), {
  name: 'map get-and-delete',
  parameters: ['MAP', 'KEY'],
  examples: [['troupe map get-and-delete codes ann', 'only one caller gets the value']],
  notes: ['If the key has no value, the exit code is 1, and with --json the revision is 0.', SHOWN_AS],
  run: async ({ perform, subject: map, input: { key } }) => {
    const old = await perform()
    const result = valueResult(map.name, key, old)
    return old === undefined ? result : { ...result, note: undefined }
  },
})

const getMany = commandOf(GET_MANY, onMap('read'), {
  name: 'map get-many',
  parameters: ['MAP', 'KEY', '[KEY…]'],
  flags: READ_FLAG,
  examples: [['troupe map get-many users ann bob', 'one line per key that has a value']],
  notes: [
    'If a key has no value, the exit code is 1, and with --json its revision is 0.',
    "Each key is a read of its own. To read keys as they were at one moment, use 'troupe transaction'.",
    SHOWN_AS,
  ],
  run: async function* ({ perform, subject: map, line }) {
    const keys = line.parameters(1)
    const all = await perform({ keys, ...defined({ read: line.readLevel('read') }) })
    const exitCode = all.includes(undefined) ? EXIT.failed : EXIT.done
    for (const [at, key] of keys.entries()) {
      const found = all[at]
      const result = valueResult(map.name, key, found)
      yield { ...(found === undefined ? result : entryResult({ key, ...found })), json: result.json, exitCode }
    }
  },
})

const setMany = commandOf(SET_MANY, onMap('change'), {
  name: 'map set-many',
  parameters: ['MAP', 'KEY', 'VALUE', '[KEY VALUE…]'],
  flags: JSON_VALUE_FLAG,
  examples: [['troupe map set-many greetings en Hi de Hallo --ttl 1h', 'two keys']],
  notes: [EACH_ALONE, "To write the lines of a file, use 'troupe import map'."],
  run: async ({ perform, subject: map, line }) => {
    const words = line.parameters(1)
    if (words.length % 2 === 1) throw line.wrong(`each KEY needs a VALUE, but '${words.at(-1)}' has none`)
    const keys = words.filter((_, at) => at % 2 === 0)
    await perform({ entries: keys.map((key, at) => [key, parseValue(line, words[2 * at + 1] ?? '')]) })
    return { json: { map: map.name, keys: keys.length }, text: `wrote ${keys.length} keys` }
  },
})

const deleteMany = commandOf(DELETE_MANY, onMap('delete'), {
  name: 'map delete-many',
  parameters: ['MAP', 'KEY', '[KEY…]'],
  examples: [['troupe map delete-many users ann bob', 'prints how many of them had a value']],
  notes: [EACH_ALONE],
  run: async ({ perform, subject: map, line }) => deletedResult(map, await perform({ keys: line.parameters(1) })),
})

export const KEY_COMMANDS: readonly Command[] = [
  touch,
  increment,
  getAndSet,
  getAndDelete,
  getMany,
  setMany,
  deleteMany,
]
