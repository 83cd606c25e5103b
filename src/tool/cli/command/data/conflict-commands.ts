/** `troupe conflicts` and `troupe settle`: conflicts in eventually consistent maps. */

import type { ConflictingValue, MapConflict } from '../../../../api/data/map/eventual-map.ts'
import { LIST_CONFLICTS, SETTLE_CONFLICT } from '../../../operation/maps.ts'
import { emptyMapNote } from '../../client/map-name.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import { failed, forPeople } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { row, show } from '../../terminal/text.ts'

const list = commandOf(LIST_CONFLICTS, ON_CLUSTER, {
  name: 'conflicts',
  parameters: ['MAP'],
  examples: [
    ['troupe conflicts online', 'each value on a line, the newest first'],
    ['troupe conflicts online --json | wc -l', 'how many keys are in conflict'],
  ],
  notes: [
    'A last-writer-wins map shows the values that lost a conflict for a day.',
    'In a `crdt` value, each line ends with the path of its register.',
  ],
  run: async function* ({ perform, subject: client, input }) {
    let keys = 0
    for await (const conflict of perform()) {
      keys++
      yield { json: conflict, text: () => conflictText(conflict) }
    }
    yield forPeople(keys === 1 ? '1 key in conflict' : `${keys} keys in conflict`)
    if (keys === 0) yield { note: await emptyMapNote(client, { name: input.map, kind: 'eventual' }) }
  },
})

const settle = commandOf(SETTLE_CONFLICT, ON_CLUSTER, {
  name: 'settle',
  parameters: ['MAP', 'KEY', 'VALUE'],
  flags: VALUE_FLAGS,
  examples: [
    ['troupe settle online ann "room 7"', 'this value replaces all that are in conflict'],
    ['troupe settle posts post-1 News --path /title', 'the other fields stay as they are'],
  ],
  notes: ['A value that somebody writes at the same time through another node stays, and is a new conflict.'],
  run: async ({ perform, input: { map, key }, line, terminal }) => {
    const replaced = await perform({ value: await givenValue(line, 2, terminal) })
    if (replaced === 0) return failed(`'${key}' has no conflict in ${map}`)
    return { json: { map, key, replaced }, text: `replaced ${replaced} values` }
  },
})

export const CONFLICT_COMMANDS: readonly Command[] = [list, settle]

function conflictText({ key, values }: MapConflict<unknown>): string {
  const lineOf = ({ writtenAt, isDeletion, value, path }: ConflictingValue<unknown>): string =>
    row(key, new Date(writtenAt).toISOString(), isDeletion ? '(deleted)' : show(value), ...(path === '' ? [] : [path]))
  return values.map(lineOf).join('\n')
}
