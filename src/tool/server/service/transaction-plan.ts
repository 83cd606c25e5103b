/** Checks a transaction that a tool has received as JSON, and tells which rights it needs. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { TRANSACTION_LIMIT } from '../../../base/limit.ts'
import { SEND_MESSAGE } from '../../operation/queues.ts'
import { PUBLISH_RECORD } from '../../operation/topics.ts'
import type { Kind, Need } from '../access/grant.ts'
import type { MessageBody, RecordBody, TransactionBody } from '../schema/body.ts'

/** A transaction whose lists are all there, and whose items have the right members. */
export type Plan = Required<TransactionBody>

/** The members that a message may have beside its `value`. */
export const MESSAGE_OPTIONS = Object.keys(SEND_MESSAGE.fields) as readonly (keyof MessageBody)[]
export const RECORD_OPTIONS = Object.keys(PUBLISH_RECORD.fields) as readonly (keyof RecordBody)[]

/** The members that the items of each list must have, and those that they may have. */
const MEMBERS: Readonly<Record<keyof Plan, readonly [needed: readonly string[], optional?: readonly string[]]>> = {
  if: [['map', 'key', 'revision']],
  get: [['map', 'key']],
  set: [
    ['map', 'key', 'value'],
    ['ttl', 'keepTtl'],
  ],
  delete: [['map', 'key']],
  send: [['queue', 'value'], MESSAGE_OPTIONS],
  publish: [['topic', 'value'], RECORD_OPTIONS],
}
const LISTS: ReadonlySet<string> = new Set(Object.keys(MEMBERS))

/** Checks the shape of a transaction. The calls of the cluster check its options. */
export function readPlan(json: unknown): Plan {
  checkObject('a transaction', json)
  refuseUnknownOptions('a transaction', json, LISTS)
  const lists = Object.entries(MEMBERS).map(([name, [needed, optional = []]]) => {
    const { [name]: list = [] } = json
    if (!Array.isArray(list)) throw badArgument(name, 'an array', list)
    if (list.length > TRANSACTION_LIMIT)
      throw invalidArgument(`\`${name}\` may have at most ${TRANSACTION_LIMIT} items, got ${list.length}: divide it`)
    const known = new Set([...needed, ...optional])
    for (const [at, item] of list.entries()) checkItem(`${name}[${at}]`, item, needed, known)
    return [name, list]
  })
  return Object.fromEntries(lists)
}

function checkObject(what: string, json: unknown): asserts json is Readonly<Record<string, unknown>> {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw badArgument(what, 'an object', json)
}

function checkItem(what: string, item: unknown, needed: readonly string[], known: ReadonlySet<string>): void {
  checkObject(what, item)
  refuseUnknownOptions(what, item, known)
  for (const name of needed) {
    if (item[name] === undefined) throw invalidArgument(`${what} must have the member \`${name}\``)
    if (name !== 'value' && typeof item[name] !== 'string') throw badArgument(`${what}.${name}`, 'a string', item[name])
  }
}

/** Returns one right for each dataset. Like `ifRevision`, a condition needs no further right on a map that is changed. */
export function needsOf(plan: Plan): readonly Need[] {
  const changed = new Set([...plan.set, ...plan.delete].map(({ map }) => map))
  const read = [...plan.get, ...plan.if.filter(({ map }) => !changed.has(map))].map(({ map }) => map)
  const needs = <Item extends { readonly key?: string }>(
    kind: Kind,
    items: readonly Item[],
    nameOf: (item: Item) => string,
  ) =>
    Array.from(
      Map.groupBy(items, nameOf),
      ([name, some]): Need => ({ right: 'write', kind, name, keys: some.map(({ key }) => key) }),
    )
  return [
    ...Array.from(new Set(read), (name): Need => ({ right: 'read', kind: 'map', name })),
    ...needs('map', [...plan.set, ...plan.delete], ({ map }) => map),
    ...needs('queue', plan.send, ({ queue }) => queue),
    ...needs('topic', plan.publish, ({ topic }) => topic),
  ]
}
