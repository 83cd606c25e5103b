/** `troupe rate …`: takes units from a rate limit, and gives them back. */

import { defined } from '../../../../base/argument.ts'
import { CLIENT_FLAGS, callOptions, onCluster, withClient } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import { EXIT } from '../../line/failure.ts'
import { elapsed } from '../../terminal/text.ts'

const take: Command = {
  name: 'rate take',
  summary: 'take a unit of a key from a rate limit',
  parameters: ['NAME', 'KEY'],
  flags: {
    limit: { value: 'N', help: 'how many units a key gets in each period (required)' },
    per: { value: 'DURATION', help: 'the length of a period (required)' },
    burst: { value: 'N', help: 'the most units that a key can save; default: as --limit' },
    cost: { value: 'N', help: 'how many units to take; default 1' },
    ...CLIENT_FLAGS,
  },
  examples: [['troupe rate take alerts disk --limit 3 --per 1h && ./page.sh', 'three at once, then one in 20 minutes']],
  notes: [
    `The command does not wait. If the key has too few units, it takes none, and the exit code is 1. With --json,
"allowed" is false then, and "retryAfter" has the milliseconds to wait.`,
    'Programs share the units if they call `troupe.rateLimit` with the same name. Give all of them the same rule.',
  ],
  run: (line, terminal) => {
    const [limit, per] = [line.count('limit', 1), line.milliseconds('per')]
    if (limit === undefined || per === undefined)
      throw line.wrong(`'rate take' needs --limit and --per, such as --limit 5 --per 1m`)
    const [rate, key] = [line.parameter(0), line.parameter(1)]
    const rule = { limit, per, ...defined({ burst: line.count('burst', 1) }) }
    const options = { ...callOptions(line), ...defined({ cost: line.count('cost', 1) }) }
    return withClient(line, terminal, async (client) => {
      const verdict = await client.rateLimit(rate, rule).take(key, options)
      const json = { rate, key, ...verdict }
      if (verdict.allowed) return { json, text: `allowed, ${verdict.remaining} left` }
      return { json, text: `refused, try again in ${elapsed(verdict.retryAfter)}`, exitCode: EXIT.failed }
    })
  },
}

const reset: Command = {
  name: 'rate reset',
  summary: 'give a key all its units back',
  parameters: ['NAME', 'KEY'],
  flags: CLIENT_FLAGS,
  examples: [['troupe rate reset logins ann', 'ann may try again at once']],
  notes: [],
  run: onCluster(async (client, line) => {
    const [rate, key] = [line.parameter(0), line.parameter(1)]
    // A reset does not depend on the rule.
    await client.rateLimit(rate, { limit: 1, per: 1 }).reset(key, callOptions(line))
    return { json: { rate, key }, text: `'${key}' has all its units` }
  }),
}

export const RATE_COMMANDS: readonly Command[] = [take, reset]
