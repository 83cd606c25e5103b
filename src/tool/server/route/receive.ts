/** The route by which programs in other languages take messages from a queue. */

import { defined } from '../../../base/argument.ts'
import { dueTimeOf } from '../../../contract/convention/schedule.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import { QUEUE } from '../../operation/dataset.ts'
import { integer, optionalText } from '../../operation/field.ts'
import type { ReceivedItem } from '../schema/answer/work.ts'
import { toJson } from '../schema/json-value.ts'
import type { ClientMessage } from '../service/reception.ts'
import { type Routes, route } from './route.ts'
import { leaseField, waitField } from './wait.ts'

export const RECEIVE_ROUTES: Routes = {
  'POST /api/receive': route({
    summary: 'Take messages, and wait for the first one. Settle each with `POST /api/settle`.',
    access: { right: 'consume', kind: 'queue', name: 'queue' },
    query: {
      queue: QUEUE,
      wait: waitField('How long to wait for a message.'),
      limit: integer('The most messages to take.', 1, 100, 1),
      lease: leaseField('For how long the messages are yours.'),
      consumer: optionalText('The name of the receiver in the statistics of the queue.'),
    },
    answer: async (services, call) => {
      const { consumer = 'http', ...how } = call.query
      const taken = await services.receivers.receive(services.troupe, services.namespace, {
        ...how,
        consumer,
        signal: call.options.signal,
        lasting: call.lasting(),
      })
      const receipts = taken.map((reception) => services.holdings.add(reception, how.lease))
      call.ifLost(() => {
        for (const receipt of receipts) services.holdings.release(receipt)
      })
      const until = services.clock.wallTime() + how.lease
      return { messages: taken.map((reception, at) => receivedItem(reception, receipts[at] ?? '', until)) }
    },
  }),
}

function receivedItem({ message }: ClientMessage, receipt: string, leasedUntil: number): ReceivedItem {
  const { id, key, value, headers, attempt, sentAt } = message
  const due = defined({ dueAt: dueTimeOf(headers[FIRING_HEADER]) })
  return { id, receipt, key, value: toJson(value), headers, attempt, sentAt, ...due, leasedUntil }
}
