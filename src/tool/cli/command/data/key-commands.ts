/** `troupe map …`: the commands that read and change a key in one step, or that take many keys. */

import { defined } from '../../../../base/argument.ts'
import { CLIENT_FLAGS, callOptions } from '../../client/client-command.ts'
import { KIND_FLAG } from '../../client/dataset.ts'
import { EXPIRY_FLAGS, IF_REVISION_FLAG, READ_FLAG, ttlOf, withHandle, writeOptions } from '../../client/with-map.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { givenValue, JSON_VALUE_FLAG, parseValue, VALUE_FLAGS } from '../../line/value.ts'
import { entryResult, SHOWN_AS, valueResult } from './key-result.ts'

const FLAGS: Flags = { ...KIND_FLAG, ...CLIENT_FLAGS }
const EACH_ALONE = "Each key is a write of its own. To write all keys or none, use 'troupe transaction'."

const touch: Command = {
  name: 'map touch',
  summary: 'set or remove the time to live of a key',
  parameters: ['MAP', 'KEY'],
  flags: {
    ttl: { value: 'DURATION', help: 'let the key expire this long from now, or never (required)' },
    ...IF_REVISION_FLAG,
    ...FLAGS,
  },
  examples: [
    ['troupe map touch sessions s1 --ttl 30m', 'the key expires in half an hour'],
    ['troupe map touch sessions s1 --ttl never', 'the key stays until it is deleted'],
  ],
  notes: ['The value stays as it is, and gets a new revision. If the key has no value, the exit code is 1.'],
  run: withHandle('change', async (map, line) => {
    const key = line.parameter(1)
    const { ttl, ...options } = writeOptions(line)
    if (ttl === undefined) throw line.wrong(`'map touch' needs --ttl with a duration such as 30m, or with never`)
    const { existed, receipt, ...written } = await map.touch(key, ttl, options)
    // An eventually consistent map has no revisions.
    const revision = written.revision ?? 0n
    const json = { map: map.name, key, existed, revision, receipt }
    if (existed) return { json, text: revision === 0n ? 'written' : `revision ${revision}` }
    return { json, note: `'${key}' has no value in ${map.name}`, exitCode: EXIT.failed }
  }),
}

const increment: Command = {
  name: 'map increment',
  summary: 'add an integer to a counter, and print the sum',
  parameters: ['MAP', 'KEY'],
  flags: {
    by: { value: 'N', help: 'the number to add, which may be negative; default 1' },
    min: { value: 'N', help: 'fail with CONFLICT if the sum would be lower' },
    max: { value: 'N', help: 'fail with CONFLICT if the sum would be higher' },
    ttl: { value: 'DURATION', help: 'let a new key expire after this long; a present key keeps its own end' },
    ...FLAGS,
  },
  examples: [
    ['troupe map increment visits home', 'an absent key counts as 0'],
    ['troupe map increment stock sku-1 --by -2 --min 0', 'only if two are left'],
  ],
  notes: [`A counter is a number, not a text: set one with 'troupe map set stock sku-1 10 --json-value'.`],
  run: withHandle('change', async (map, line) => {
    const key = line.parameter(1)
    const options = defined({ min: integerOf(line, 'min'), max: integerOf(line, 'max'), ttl: ttlOf(line) })
    return valueResult(
      map.name,
      key,
      await map.increment(key, integerOf(line, 'by'), { ...callOptions(line), ...options }),
    )
  }),
}

const getAndSet: Command = {
  name: 'map get-and-set',
  summary: 'store a value, and print the one that it replaces',
  parameters: ['MAP', 'KEY', 'VALUE'],
  flags: { ...VALUE_FLAGS, ...IF_REVISION_FLAG, ...EXPIRY_FLAGS, ...FLAGS },
  examples: [['troupe map get-and-set releases live v2', 'prints the release that was live']],
  notes: ['For a new key, the command prints no value, and with --json the revision is 0.', SHOWN_AS],
  run: withHandle('change', async (map, line, terminal) => {
    const key = line.parameter(1)
    const old = await map.getAndSet(key, await givenValue(line, 2, terminal), writeOptions(line))
    const note = old === undefined ? `'${key}' had no value in ${map.name}` : undefined
    return { ...valueResult(map.name, key, old), note, exitCode: EXIT.done }
  }),
}

const getAndDelete: Command = {
  name: 'map get-and-delete',
  summary: 'remove a key, and print its value',
  parameters: ['MAP', 'KEY'],
  flags: { ...IF_REVISION_FLAG, ...FLAGS },
  examples: [['troupe map get-and-delete codes ann', 'only one caller gets the value']],
  notes: ['If the key has no value, the exit code is 1, and with --json the revision is 0.', SHOWN_AS],
  run: withHandle('delete', async (map, line) => {
    const key = line.parameter(1)
    const old = await map.getAndDelete(key, writeOptions(line))
    const result = valueResult(map.name, key, old)
    return old === undefined ? result : { ...result, note: undefined }
  }),
}

const getMany: Command = {
  name: 'map get-many',
  summary: 'print several keys with their values',
  parameters: ['MAP', 'KEY', '[KEY…]'],
  flags: { ...READ_FLAG, ...FLAGS },
  examples: [['troupe map get-many users ann bob', 'one line per key that has a value']],
  notes: [
    'If a key has no value, the exit code is 1, and with --json its revision is 0.',
    "Each key is a read of its own. To read keys as they were at one moment, use 'troupe transaction'.",
    SHOWN_AS,
  ],
  run: withHandle('read', async function* (map, line) {
    const keys = line.parameters(1)
    const all = await map.getMany(keys, { ...callOptions(line), ...defined({ read: line.readLevel('read') }) })
    const exitCode = all.includes(undefined) ? EXIT.failed : EXIT.done
    for (const [at, key] of keys.entries()) {
      const found = all[at]
      const result = valueResult(map.name, key, found)
      yield { ...(found === undefined ? result : entryResult({ key, ...found })), json: result.json, exitCode }
    }
  }),
}

const setMany: Command = {
  name: 'map set-many',
  summary: 'store several values',
  parameters: ['MAP', 'KEY', 'VALUE', '[KEY VALUE…]'],
  flags: { ...JSON_VALUE_FLAG, ...EXPIRY_FLAGS, ...FLAGS },
  examples: [['troupe map set-many greetings en Hi de Hallo --ttl 1h', 'two keys']],
  notes: [EACH_ALONE, "To write the lines of a file, use 'troupe import map'."],
  run: withHandle('change', async (map, line) => {
    const words = line.parameters(1)
    if (words.length % 2 === 1) throw line.wrong(`each KEY needs a VALUE, but '${words.at(-1)}' has none`)
    const keys = words.filter((_, at) => at % 2 === 0)
    const entries = keys.map((key, at) => [key, parseValue(line, words[2 * at + 1] ?? '')] as const)
    await map.setMany(entries, writeOptions(line))
    return { json: { map: map.name, keys: keys.length }, text: `wrote ${keys.length} keys` }
  }),
}

const deleteMany: Command = {
  name: 'map delete-many',
  summary: 'remove several keys',
  parameters: ['MAP', 'KEY', '[KEY…]'],
  flags: FLAGS,
  examples: [['troupe map delete-many users ann bob', 'prints how many of them had a value']],
  notes: [EACH_ALONE],
  run: withHandle('delete', async (map, line, _, emptyNote) => {
    const keys = await map.deleteMany(line.parameters(1), callOptions(line))
    return {
      json: { map: map.name, keys },
      text: `deleted ${keys} keys`,
      note: keys === 0 ? await emptyNote() : undefined,
    }
  }),
}

export const KEY_COMMANDS: readonly Command[] = [
  touch,
  increment,
  getAndSet,
  getAndDelete,
  getMany,
  setMany,
  deleteMany,
]

function integerOf(line: CommandLine, flag: string): number | undefined {
  const text = line.text(flag)
  if (text === undefined) return undefined
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  throw line.wrong(`--${flag} must be an integer within ±${Number.MAX_SAFE_INTEGER}, got '${text}'`)
}
