/** `troupe rate …`: takes units from a rate limit, and gives them back. */

import { RESET_RATE, TAKE_RATE } from '../../../operation/rates.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import { EXIT } from '../../line/failure.ts'
import { elapsed } from '../../terminal/text.ts'

const take = commandOf(TAKE_RATE, ON_CLUSTER, {
  name: 'rate take',
  parameters: ['NAME', 'KEY'],
  names: { rate: 'NAME' },
  examples: [['troupe rate take alerts disk --limit 3 --per 1h && ./page.sh', 'three at once, then one in 20 minutes']],
  notes: [
    `The command does not wait. If the key has too few units, it takes none, and the exit code is 1. With --json,
"allowed" is false then, and "retryAfter" has the milliseconds to wait.`,
    'Programs share the units if they call `troupe.rateLimit` with the same name. Give all of them the same rule.',
  ],
  run: async ({ perform, input: { rate, key } }) => {
    const json = { rate, key, ...(await perform()) }
    if (json.allowed) return { json, text: `allowed, ${json.remaining} left` }
    return { json, text: `refused, try again in ${elapsed(json.retryAfter)}`, exitCode: EXIT.failed }
  },
})

const reset = commandOf(RESET_RATE, ON_CLUSTER, {
  name: 'rate reset',
  parameters: ['NAME', 'KEY'],
  names: { rate: 'NAME' },
  examples: [['troupe rate reset logins ann', 'ann may try again at once']],
  notes: [],
  run: async ({ perform, input }) => {
    await perform()
    return { json: input, text: `'${input.key}' has all its units` }
  },
})

export const RATE_COMMANDS: readonly Command[] = [take, reset]
