/** Routes by which workers in other languages settle their messages. */

import { entryName } from '../../../api/message/effects.ts'
import { badArgument, checkChoice, defined, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDuration } from '../../../base/duration.ts'
import { isTroupeError } from '../../../base/error.ts'
import { ValueCodec } from '../../../base/value/codec.ts'
import { QUEUE } from '../../operation/dataset.ts'
import { failureOf } from '../http/failure.ts'
import type { UnsettledItem } from '../schema/answer/work.ts'
import type { SettleBody } from '../schema/body.ts'
import { nodeOf, placeIn, type Settlement } from '../service/holdings.ts'
import { meantMap } from '../service/map-handle.ts'
import { COMMIT_MS } from '../service/peer-servers.ts'
import type { Services } from '../service/services.ts'
import type { TopicFinder } from '../service/topic-names.ts'
import { findDatasets, type MapFinder } from '../service/transaction.ts'
import { needsOf, type Plan, readPlan } from '../service/transaction-plan.ts'
import { readEach } from './batch.ts'
import { type Call, members, type Routes, route } from './route.ts'
import { tracedPlan } from './sent.ts'

const CONSUME = { right: 'consume', kind: 'queue', name: 'queue' } as const
const OUTCOMES = ['acknowledge', 'retry', 'reject', 'release', 'extend'] as const
const RESULT_AND_CHANGES = ['result', 'retention', 'set', 'delete', 'send', 'publish'] as const
const ERROR_MEMBERS: ReadonlySet<string> = new Set(['name', 'message', 'code', 'stack'])
/** A settlement may have to travel to another server, in a message of at most 1 MiB. */
const SETTLEMENT_LIMIT_BYTES = 1_000_000

const CODEC = new ValueCodec()

const readMembers = members<'POST /api/settle'>(
  'receipt',
  'outcome',
  'delay',
  'lease',
  'error',
  'progress',
  ...RESULT_AND_CHANGES,
)

interface Read {
  readonly settlement: Settlement
  readonly plan: Plan | undefined
}

type SettleCall = Call<{ readonly queue: string }, unknown>

export const SETTLE_ROUTES: Routes = {
  'POST /api/settle': route({
    summary: 'Settle a received message, or keep it for longer. Any node accepts this. Changes need the right `write`.',
    access: CONSUME,
    query: { queue: QUEUE },
    body: readSettlement,
    needs: ({ plan }) => (plan === undefined ? [] : needsOf(plan)),
    isAction: true,
    answer: async (services, call) => {
      await settler(services, call)(call.body)
      return { changed: 1 }
    },
  }),
  'POST /api/messages/settle': route({
    summary: 'Settle many messages, or keep them for longer. The answer lists the settlements that have failed.',
    access: CONSUME,
    query: { queue: QUEUE },
    body: (json) =>
      readEach('settlements', members<'POST /api/messages/settle'>('settlements')(json).settlements, readSettlement),
    needs: (all) => all.flatMap(({ plan }) => (plan === undefined ? [] : needsOf(plan))),
    isAction: true,
    answer: async (services, call) => {
      const settle = inOrder(settler(services, call))
      const failures = call.body.map((read) =>
        settle(read).then(
          (): readonly UnsettledItem[] => [],
          (error: unknown) => {
            if (!isTroupeError(error)) throw error
            return [{ receipt: read.settlement.receipt, ...failureOf(error) }]
          },
        ),
      )
      const failed = (await Promise.all(failures)).flat()
      return { changed: call.body.length - failed.length, failed }
    },
  }),
}

function readSettlement(json: unknown): Read {
  const body = readMembers(json)
  const { set, delete: deleted, send, publish, retention, lease: given, ...rest } = body
  checkChoice('outcome', body.outcome, OUTCOMES)
  nodeOf(body.receipt)
  checkError(body.error ?? '')
  checkOutcome(body, 'acknowledge', RESULT_AND_CHANGES)
  checkOutcome(body, 'extend', ['progress'])
  if (retention !== undefined && body.result === undefined)
    throw invalidArgument('`retention` says how long a result is kept: add `result`, or leave `retention` out')
  const lease = typeof given === 'string' ? checkedDuration('lease', given) : given
  const settlement = { ...rest, ...defined({ lease, keep: retention }) }
  const lists = defined({ set, delete: deleted, send, publish })
  return { settlement, plan: Object.keys(lists).length === 0 ? undefined : readPlan(lists) }
}

function checkError(error: NonNullable<SettleBody['error']>): void {
  if (typeof error === 'string') return
  if (typeof error.message !== 'string') throw badArgument('error', 'a string, or an object with a `message`', error)
  refuseUnknownOptions('`error`', error, ERROR_MEMBERS)
  for (const [name, text] of Object.entries(error))
    if (typeof text !== 'string') throw badArgument(`error.${name}`, 'a string', text)
}

function checkOutcome(body: SettleBody, outcome: SettleBody['outcome'], names: readonly (keyof SettleBody)[]): void {
  const given = names.find((name) => body[name] !== undefined)
  if (given !== undefined && body.outcome !== outcome)
    throw invalidArgument(`\`${given}\` needs the outcome '${outcome}', got '${body.outcome}': leave it out`)
}

/** Lets a settlement wait for the earlier ones that change one of its keys, with which it would otherwise conflict. */
function inOrder(settle: (read: Read) => Promise<unknown>): (read: Read) => Promise<unknown> {
  const latest = new Map<string, Promise<unknown>>()
  return (read) => {
    const keys = [...(read.plan?.set ?? []), ...(read.plan?.delete ?? [])].map(({ map, key }) => entryName(map, key))
    const settled = Promise.allSettled(keys.flatMap((key) => latest.get(key) ?? [])).then(() => settle(read))
    for (const key of keys) latest.set(key, settled)
    return settled
  }
}

/** Returns a function that passes a settlement to the server that holds its message. */
function settler(services: Services, { query, header, options, may }: SettleCall): (read: Read) => Promise<unknown> {
  const { topics, nodes, namespace } = services
  const place = placeIn(namespace, 'queue', query.queue)
  const findMap: MapFinder = (map, rights, needsTtl) =>
    meantMap(services, { query: { map }, options, may, needsTtl }, ...rights)
  return ({ settlement, plan }) => {
    const node = nodeOf(settlement.receipt)
    const settle = async (findTopic: TopicFinder): Promise<unknown> => {
      const changes = plan && {
        plan: tracedPlan(plan, header),
        datasets: await findDatasets(plan, { findMap, findTopic }),
      }
      const whole = { ...settlement, ...(changes && { changes }), place }
      CODEC.encode(whole, SETTLEMENT_LIMIT_BYTES)
      return nodes.askNode(node, 'settle', whole, COMMIT_MS)
    }
    return node === nodes.self ? topics.use(options, settle) : settle((name) => topics.find(name, options))
  }
}
