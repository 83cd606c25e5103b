/** `troupe transaction`: reads and changes any keys at one moment. */

import { topicNamed } from '../../../operation/dataset.ts'
import type { TopicFinder } from '../../../server/service/topic-names.ts'
import { type MapFinder, runPlan } from '../../../server/service/transaction.ts'
import { readPlan } from '../../../server/service/transaction-plan.ts'
import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import { meantMap } from '../../client/map-name.ts'
import type { Command } from '../../line/command.ts'
import { ENCODING_FLAG, readInput } from '../../line/input.ts'
import { parseJson } from '../../line/value.ts'
import { json, row } from '../../terminal/text.ts'

export const TRANSACTION_COMMAND: Command = {
  name: 'transaction',
  summary: 'read and change keys and send messages, all atomically',
  parameters: ['JSON'],
  flags: { ...ENCODING_FLAG, ...CLIENT_FLAGS },
  examples: [
    [
      `troupe transaction '{"get":[{"map":"credits","key":"ann"},{"map":"credits","key":"bob"}]}'`,
      'two keys as they were at one moment',
    ],
    [
      `troupe transaction '{"if":[{"map":"seats","key":"a1","revision":"0"}],"send":[{"queue":"offers","value":"a1"}]}'`,
      'send a message only if a key is absent',
    ],
    ['troupe transaction - < transfer.json', 'from standard input'],
  ],
  notes: [
    `JSON is the body of POST /api/transaction in the HTTP API. It has some of these lists: "if" (map, key, revision),
"get" (map, key), "set" (map, key, value, and ttl or keepTtl), "delete" (map, key), "send" (queue, value)
and "publish" (topic, value). All maps must be strong.`,
    `All changes happen, or none. If a key of "if" has another revision, the command fails with CONFLICT. The revision "0"
means that the key is absent.`,
    'For each key of "get", it prints the map, the key, the revision and the value as JSON, from before the changes.',
  ],
  run: async (line, terminal) => {
    const given = line.parameter(0)
    const text = given === '-' ? await readInput(line, terminal) : given
    const plan = readPlan(parseJson(line, text, { what: 'the transaction' }))
    return withClient(line, terminal, async (client) => {
      const findMap: MapFinder = (name, rights, needsTtl) =>
        meantMap(client, line, terminal, { name, isChanged: rights.includes('write'), needsTtl })
      const findTopic: TopicFinder = (name) => topicNamed(client, name, callOptions(line))
      const answer = await runPlan(client, plan, { findMap, findTopic }, callOptions(line))
      const rows = answer.items.map(({ key, revision, value }, at) =>
        row(plan.get[at]?.map ?? '', key, revision, ...(value === undefined ? [] : [json(value)])),
      )
      return {
        json: answer,
        text: rows,
        note: answer.changed === 0 ? undefined : `committed ${answer.changed} changes`,
      }
    })
  },
}
