/** Routes that send messages and publish records, one at a time or in batches. */

import { checkDueInTime, outgoingMessage, outgoingRecord } from '../../../api/message/outgoing.ts'
import { sendAll, type Words } from '../../../api/message/send-all.ts'
import type { TroupeTopic } from '../../../api/message/topic.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { ValueCodec } from '../../../base/value/codec.ts'
import type { Published, Sent } from '../../../contract/contract.ts'
import { offsetOf, QUEUE, queueNamed, TOPIC } from '../../operation/dataset.ts'
import { SEND_MESSAGE } from '../../operation/queues.ts'
import { PUBLISH_RECORD } from '../../operation/topics.ts'
import type { PublishedAnswer } from '../schema/answer/topics.ts'
import type { SentAnswer } from '../schema/answer/work.ts'
import type { MessageBody } from '../schema/body.ts'
import { MESSAGE_OPTIONS, RECORD_OPTIONS } from '../service/transaction-plan.ts'
import { keysIn, readEach } from './batch.ts'
import { routeOf, type Target } from './operation-route.ts'
import { type BodyReader, members, type Routes, route } from './route.ts'
import { sentOptions, sentValue } from './sent.ts'
import { onQueue, onTopic } from './targets.ts'

const TO_QUEUE = { right: 'write', kind: 'queue', name: 'queue' } as const
const TO_TOPIC = { right: 'write', kind: 'topic', name: 'topic' } as const
const MESSAGES: Words<SentAnswer> = { noun: 'messages', verb: 'send', participle: 'sent', item: 'id' }
const RECORDS: Words<PublishedAnswer> = { noun: 'records', verb: 'publish', participle: 'published', item: 'partition' }
const CODEC = new ValueCodec()
const LARGE_CODEC = CODEC.encoder(PAYLOAD_LIMIT_BYTES)

export const readMessage: BodyReader<MessageBody> = members<'POST /api/messages'>('value', ...MESSAGE_OPTIONS)
const readRecord = members<'POST /api/records'>('value', ...RECORD_OPTIONS)

/** A message or record that has passed all checks. */
interface Checked<Answer> {
  readonly payload: Uint8Array
  readonly send: () => Promise<Answer>
}

const PUBLISHER: Target<{ readonly topic: typeof TOPIC }, Pick<TroupeTopic<unknown>, 'publish'>> = {
  ...onTopic('write'),
  open: ({ troupe, topics }, { query, options }) => ({
    publish: (value, how) =>
      topics.use(options, async (find) => troupe.topic(await find(query.topic)).publish(value, how)),
  }),
}

export const SEND_ROUTES: Routes = {
  'POST /api/messages': routeOf(SEND_MESSAGE, onQueue('write'), {
    body: readMessage,
    keys: ({ key }) => [key],
    answer: ({ perform, body, header }) =>
      perform({ ...sentOptions(body, header), value: sentValue(body) }).then(sentAnswer),
  }),
  'POST /api/messages/send': route({
    summary:
      'Check many messages, and then send them. If only some were sent, `details.sent` of the error names these.',
    access: TO_QUEUE,
    query: { queue: QUEUE },
    body: members<'POST /api/messages/send'>('messages'),
    keys: ({ messages }) => keysIn(messages),
    answer: async ({ troupe, clock }, { query, body, header, options }) => {
      const definition = queueNamed(query.queue)
      const queue = troupe.queue(definition)
      const checked = readEach('messages', body.messages, (json) => {
        const message = readMessage(json)
        const [value, how] = [sentValue(message, 'a message'), { ...sentOptions(message, header), ...options }]
        checkDueInTime(how, { clock })
        return checkedAs(outgoingMessage(definition, value, how, LARGE_CODEC), () =>
          queue.send(value, how).then(sentAnswer),
        )
      })
      return { items: await sendChecked(checked, MESSAGES) }
    },
  }),
  'POST /api/records': routeOf(PUBLISH_RECORD, PUBLISHER, {
    body: readRecord,
    keys: ({ key }) => [key],
    answer: ({ perform, body, header }) =>
      perform({ ...sentOptions(body, header), value: sentValue(body) }).then(publishedAnswer),
  }),
  'POST /api/records/publish': route({
    summary:
      'Check many records, and then publish them. If only some were published, `details.published` of the error names these.',
    access: TO_TOPIC,
    query: { topic: TOPIC },
    body: (json) => readEach('records', members<'POST /api/records/publish'>('records')(json).records, readRecord),
    keys: keysIn,
    answer: async ({ troupe, topics }, { query, body, header, options }) => {
      if (body.length === 0) return { items: [] }
      const items = await topics.use(options, async (find) => {
        const definition = await find(query.topic)
        const topic = troupe.topic(definition)
        const checked = readEach('records', body, (record) => {
          const [value, how] = [sentValue(record, 'a record'), { ...sentOptions(record, header), ...options }]
          return checkedAs(outgoingRecord(definition, value, how, CODEC), () =>
            topic.publish(value, how).then(publishedAnswer),
          )
        })
        return sendChecked(checked, RECORDS)
      })
      return { items }
    },
  }),
}

/** @param outgoing never a promise, because the definitions of tools have no schema */
function checkedAs<Answer>(outgoing: object, send: () => Promise<Answer>): Checked<Answer> {
  return { payload: (outgoing as Pick<Checked<Answer>, 'payload'>).payload, send }
}

function sendChecked<Answer>(all: readonly Checked<Answer>[], words: Words<Answer>): Promise<readonly Answer[]> {
  return sendAll<Checked<Answer>, Checked<Answer>, Answer>(all, {
    prepare: (checked) => checked,
    wait: (checked) => checked,
    send: ({ send }) => send(),
    words,
  })
}

function sentAnswer({ id, isDuplicate }: Sent): SentAnswer {
  return { id, isDuplicate }
}

function publishedAnswer(published: Published): PublishedAnswer {
  const offset = offsetOf(published)
  return { partition: published.partition, ...(offset !== undefined && { offset: Number(offset) }) }
}
