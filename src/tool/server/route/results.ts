/** Routes that wait for the result of a message. */

import { keptResult } from '../../../api/message/lost-result.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { notFound, QUEUE, queueNamed } from '../../operation/dataset.ts'
import { MESSAGE_NAME, messageName } from '../../operation/queues.ts'
import type { ResultAnswer } from '../schema/answer/work.ts'
import { optionalJson } from '../schema/json-value.ts'
import { type Routes, route } from './route.ts'
import { readMessage } from './send.ts'
import { replyAnswer, sentOptions, sentValue } from './sent.ts'
import { waitField } from './wait.ts'

export const RESULT_ROUTES: Routes = {
  'POST /api/request': route({
    summary:
      'Send a message, and answer with its result. Fails with `DEAD_LETTER`, or after `wait` with `OUTCOME_UNKNOWN` and the id in `details.id`.',
    access: { right: 'write', kind: 'queue', name: 'queue', alsoReads: true },
    query: { queue: QUEUE, wait: waitField('How long to wait for the result.', 1) },
    body: readMessage,
    keys: ({ key }) => [key],
    answer: ({ troupe }, { query, body, header, lasting }) =>
      troupe
        .queue(queueNamed(query.queue))
        .request(sentValue(body), { ...sentOptions(body, header), timeout: query.wait, signal: lasting() })
        .then(replyAnswer, (error: unknown) => {
          const id = isTroupeError(error, 'OUTCOME_UNKNOWN') ? error.details.message : undefined
          if (typeof id !== 'string') throw error
          const { cause } = error as TroupeError
          const why = isTroupeError(cause) && cause.details.obstacle !== undefined ? ` (${cause.message})` : ''
          const text = `message ${id} was sent, but its result is not known yet${why}: wait for it with GET /api/result`
          throw new TroupeError('OUTCOME_UNKNOWN', text, { details: { id } })
        }),
  }),
  'GET /api/result': route({
    summary: 'Tell the state of a message, with its progress, its latest error or its result.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: {
      queue: QUEUE,
      ...MESSAGE_NAME,
      wait: waitField('How long to wait until the message is done or dead. `state` tells if it is.', 0, 0),
    },
    answer: async ({ troupe }, { query, options, lasting }) => {
      const queue = troupe.queue(queueNamed(query.queue))
      let found = await queue.inspect(messageName(query), options)
      if (found !== undefined && query.wait > 0 && found.state !== 'done' && found.state !== 'dead') {
        const { id } = found
        try {
          return {
            id,
            state: 'done' as const,
            ...replyAnswer(await queue.result(id, { timeout: query.wait, signal: lasting() })),
          }
        } catch (error) {
          if (!isTroupeError(error, 'TIMEOUT', 'DEAD_LETTER')) throw error
        }
        found = await queue.inspect(id, options)
      }
      if (found !== undefined) return resultAnswer(found)
      throw notFound(
        'there is no such message: it has left no result, its result has expired, it was removed, or it never existed',
      )
    },
  }),
}

function resultAnswer({ id, state, result, progress, lastError, death }: InspectedQueueMessage): ResultAnswer {
  return {
    id,
    state,
    ...replyAnswer(keptResult(result)),
    ...defined({ progress: optionalJson(progress), error: lastError, death }),
  }
}
