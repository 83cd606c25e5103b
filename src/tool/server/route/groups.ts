/** Routes by which programs in other languages read a topic as members of a consumer group. */

import { waitAtMost } from '../../../api/data/waiting.ts'
import { badArgument, defined } from '../../../base/argument.ts'
import { ignoring, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Position } from '../../../contract/contract.ts'
import { notFound, TOPIC } from '../../operation/dataset.ts'
import { type Field, field, integer, optionalText, required, text, type ValuesOf } from '../../operation/field.ts'
import { GROUP_NAME, RESET_GROUP } from '../../operation/topics.ts'
import type { BatchAnswer } from '../schema/answer/topics.ts'
import { HttpGroupMember } from '../service/group-member.ts'
import { nodeOf, placeIn } from '../service/holdings.ts'
import { COMMIT_MS } from '../service/peer-servers.ts'
import type { Services } from '../service/services.ts'
import { routeOf } from './operation-route.ts'
import { type Call, type Routes, route } from './route.ts'
import { onTopic } from './targets.ts'
import { leaseField, waitField } from './wait.ts'

const CONSUME = { right: 'consume', kind: 'topic', name: 'topic' } as const
const GROUP = { topic: TOPIC, group: GROUP_NAME }
const RECEIPT = /^([1-9]\d{0,14})\.(.+@.*)$/
const MOST_MEMBERS = 1_000
const RECEIVE = {
  ...GROUP,
  member: memberField('The `member` of the previous answer. Without it, or if it has ended, a new member joins.'),
  wait: waitField('How long to wait for records.'),
  lease: leaseField('The member leaves the group unless it receives again within this time.'),
  limit: integer('For a new member: the most records of a batch.', 1, 1_000, 100),
  from: positionField('For a new group: `earliest` (the default), `latest` or a time.'),
}

type Receiving = Call<ValuesOf<typeof RECEIVE>>

export const GROUP_ROUTES: Routes = {
  'POST /api/group/receive': route({
    summary: 'Take the next batch of a member of a consumer group. The same batch comes again until it is committed.',
    access: CONSUME,
    query: RECEIVE,
    answer: async (services, call) => {
      const { member, wait } = call.query
      const end = services.clock.now() + wait
      const answer = member === undefined ? undefined : await receive(services, call, member, end).catch(ignoreEnded)
      return answer ?? receive(services, call, await join(services, call), end)
    },
  }),
  'POST /api/group/commit': route({
    summary: 'Mark a batch as done. `changed` counts its records. Any node accepts this, also repeatedly.',
    access: CONSUME,
    query: { ...GROUP, receipt: text('The `receipt` of the batch.') },
    answer: async (services, { query }) => {
      const [, batch, member] = RECEIPT.exec(query.receipt) ?? []
      if (member === undefined) throw badArgument('receipt', 'the `receipt` of a batch', query.receipt)
      const asked = { member, batch: Number(batch), place: placeOf(services, query) }
      return { changed: await services.nodes.askNode(nodeOf(member), 'commitBatch', asked, COMMIT_MS) }
    },
  }),
  'POST /api/group/leave': route({
    summary: 'End a member, so that the others get its partitions at once.',
    access: CONSUME,
    query: { ...GROUP, member: required(memberField('The `member` of the last answer.')) },
    answer: async (services, { query }) => {
      const leaving = { receipt: query.member, outcome: 'release', place: placeOf(services, query) } as const
      const left = await services.nodes.askNode(nodeOf(query.member), 'settle', leaving).catch(ignoreEnded)
      return left === undefined ? { changed: 0, warning: 'the member has ended, or cannot be reached' } : { changed: 1 }
    },
  }),
  'POST /api/group/reset': routeOf(RESET_GROUP, onTopic('admin'), {
    note: 'It must have no members.',
    query: { to: required(positionField('`earliest`, `latest` or a time.')) },
    answer: async ({ perform, subject: topic, query, options }) => {
      if (!(await topic.groups(options)).some(({ group }) => group === query.group))
        throw notFound(`topic '${query.topic}' has no group '${query.group}': a new group begins at its \`from\``)
      await perform({ to: query.to })
      return { changed: 1 }
    },
  }),
}

function memberField(help: string): Field<string | undefined> {
  return field(optionalText(help), 'the `member` of an answer', (given) => (/^[^@]+@/.test(given) ? given : undefined))
}

function positionField(help: string): Field<Position | undefined> {
  const schema = { anyOf: [{ enum: ['earliest', 'latest'] }, { type: 'integer', minimum: 0 }] }
  return field<Position>({ help, schema }, "'earliest', 'latest' or a time in milliseconds since 1970", (given) => {
    if (given === 'earliest' || given === 'latest') return given
    return /^\d{1,15}$/.test(given) ? { time: Number(given) } : undefined
  })
}

function placeOf({ namespace }: Services, { topic, group }: ValuesOf<typeof GROUP>): string {
  return placeIn(namespace, 'group', `${topic} ${group}`)
}

/** The topic must exist, because its first use would fix the number of its partitions. */
async function join(services: Services, call: Receiving): Promise<string> {
  const { holdings, ports } = services
  const { group, limit, from, lease } = call.query
  const topic = await services.topics.existing(call.query.topic, call.options)
  if (holdings.count(HttpGroupMember) >= MOST_MEMBERS)
    throw new TroupeError(
      'OVERLOADED',
      `this server keeps ${MOST_MEMBERS} members of groups: pass \`member\` of the previous answer, or use another node`,
    )
  const joined = new HttpGroupMember(placeOf(services, call.query), ports, (signal) =>
    topic.subscribe({ group, batch: limit, signal, ...defined({ from }) }),
  )
  const member = holdings.add(joined, lease)
  call.ifLost(() => holdings.release(member))
  return member
}

async function receive(services: Services, call: Receiving, member: string, end: Millis): Promise<BatchAnswer> {
  const { nodes, ports, clock } = services
  const { query, lasting } = call
  const [wait, { lease }] = [Math.max(0, Math.ceil(end - clock.now())), query]
  const [node, asked] = [nodeOf(member), { member, place: placeOf(services, query) }]
  const polled = nodes.askNode(node, 'nextBatch', { ...asked, wait, lease }, wait)
  const offered = await waitAtMost(ports, wait + COMMIT_MS, polled, lasting())
  if (offered === undefined) return { member, records: [] }
  const { batch, pieces } = offered
  const decoder = new TextDecoder()
  let json = ''
  for (let piece = 0; piece < pieces; piece++)
    json += decoder.decode(await nodes.askNode(node, 'batchPiece', { ...asked, batch, piece }), { stream: true })
  return { member, receipt: `${batch}.${member}`, records: JSON.parse(json) }
}

/** A member whose server does not answer ends with its lease. */
const ignoreEnded = ignoring('FENCED', 'UNREACHABLE', 'OUTCOME_UNKNOWN')
