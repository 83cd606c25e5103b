/** `troupe queue redrive` sends dead letters back to their queue, or moves them to another one. */

import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import { checkQueue, existingQueue } from '../../client/dataset.ts'
import type { Command } from '../../line/command.ts'
import { DEAD_LETTER_FLAGS, DEAD_LETTER_NOTE, workThrough } from './dead-letters.ts'

export const REDRIVE_COMMAND: Command = {
  name: 'queue redrive',
  summary: 'send dead letters back to the queue, or to another one',
  parameters: ['QUEUE'],
  flags: {
    ...DEAD_LETTER_FLAGS,
    to: { value: 'QUEUE', help: 'move them to the end of this queue, which must exist' },
    rate: { value: 'N', help: 'send at most N per second' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe queue redrive emails --reason attempts --rate 100', '100 per second'],
    ['troupe queue redrive emails --error ECONNREFUSED --dry-run', 'how many have this error'],
    [`troupe queue redrive emails --error 'no such user' --to bounced`, 'to another queue'],
  ],
  notes: ['The oldest come first, and their attempts start at 0 again. Prints their number.', DEAD_LETTER_NOTE],
  run: (line, terminal) => {
    const definition = existingQueue(line.parameter(0))
    const target = line.text('to')
    const to = target === undefined ? undefined : existingQueue(target)
    return withClient(line, terminal, async (client) => {
      for (const { name } of to === undefined ? [definition] : [definition, to])
        await checkQueue(client, name, callOptions(line))
      const messages = line.count('rate', 1)
      const more = {
        ...(messages === undefined ? {} : { rate: { messages, per: 1000 } }),
        ...(to === undefined ? {} : { to }),
      }
      const queue = client.queue(definition)
      return workThrough(line, terminal, to === undefined ? 'redriven' : 'moved', (options) =>
        queue.redrive({ ...options, ...more }),
      )
    })
  },
}
