/**
 * Makes random calls on maps of every kind, for `run/differing.ts`. Both drivers share the code of handles and of merges,
 * so these calls also check their answers themselves.
 */

import { ignoreConflict } from '../../../src/base/error.ts'
import { defineLedMap, EVENTUAL_KINDS, type Kind, KindMap, LED_KINDS, ledMap, VALUE_KINDS } from '../map-kinds.ts'
import type { Actor } from './actor.ts'
import { chooseNamed, TTL_MS } from './choice.ts'
import { nonceOf } from './things.ts'

const KEYS = ['a/ann', 'b/bob'] as const
/** The kinds of eventually consistent maps that can read each other's values. */
const WHOLE: readonly Kind[] = ['last-writer-wins', 'keep-both', 'function', 'register']
const CALL = { timeout: 2240 }

/** A write to the map whose `merge` changes. */
interface Write {
  readonly kind: Kind
  readonly value: number
}

/** The calls of one program. */
export class KindCalls {
  /** The writes of each key of the map whose `merge` changes, since the key's last deletion. */
  readonly #written = new Map<string, readonly Write[]>()

  act(actor: Actor): Promise<unknown> | undefined {
    const calls = {
      burst,
      clear,
      mark,
      resume,
      unread,
      count,
      exchange,
      scan: (): Promise<unknown> => mapOf(actor, pick(actor, VALUE_KINDS)).keys(CALL),
      merge: (): Promise<unknown> => this.#merge(actor),
      again: (): Promise<unknown> => this.#merge(actor),
    }
    return chooseNamed<(actor: Actor) => Promise<unknown>>(actor.random, calls)?.(actor)
  }

  /** Writes a key with changing definitions. No read may return a value that was deleted, or that nobody has written. */
  async #merge(actor: Actor): Promise<unknown> {
    const key = actor.pick(...KEYS)
    const answers: unknown[] = []
    let context: string | undefined
    for (let left = 8; left > 0; left--) {
      const kind =
        actor.random.below(4) === 0 ? pick(actor, EVENTUAL_KINDS) : actor.pick<Kind>('last-writer-wins', 'keep-both')
      const map = new KindMap(actor.troupe, kind, 'kinds.changing')
      const value = actor.random.below(4) === 0 ? undefined : nonceOf(actor.random.next())
      const isPlain = kind === 'last-writer-wins' || kind === 'keep-both'
      const condition = value !== undefined && isPlain && context !== undefined ? { context } : {}
      actor.note(`${kind}: write ${key} = ${value}${'context' in condition ? ' with a context' : ''}`)
      const isWritten = (await map.write(key, value, { ...CALL, ...condition }).catch(ignoreConflict)) !== undefined
      if (isWritten)
        this.#written.set(key, value === undefined ? [] : [...(this.#written.get(key) ?? []), { kind, value }])
      const reader = new KindMap(actor.troupe, pick(actor, [kind, ...EVENTUAL_KINDS]), 'kinds.changing')
      const found = await reader.read(key, CALL).catch(ignoreConflict)
      this.#check(actor, key, reader.kind, found?.values ?? [])
      context ??= found?.context
      answers.push(isWritten, found?.values)
    }
    return answers
  }

  #check(actor: Actor, key: string, kind: Kind, values: readonly unknown[]): void {
    const written = this.#written.get(key) ?? []
    for (const value of values) {
      const isWritten = written.some((one) => (WHOLE.includes(kind) ? one.value === value : one.kind === kind))
      if (!isWritten) actor.broken(`${kind} reads ${String(value)}, which nobody has written since ${key} was deleted`)
    }
  }
}

function pick<Value>(actor: Actor, values: readonly Value[]): Value {
  return actor.pick(...(values as readonly [Value, ...Value[]]))
}

function mapOf(actor: Actor, kind: Kind): KindMap {
  return new KindMap(actor.troupe, kind, `kinds.${kind}`, actor.random.below(3) === 0)
}

/** Writes a key several times without waiting. The last write must count. */
async function burst(actor: Actor): Promise<unknown> {
  const [map, key] = [mapOf(actor, pick(actor, VALUE_KINDS)), actor.pick(...KEYS)]
  const values = [0, 1, 2].map(() => (actor.random.below(3) === 0 ? undefined : nonceOf(actor.random.next())))
  actor.note(`${map.kind}: write ${key} = [${values.join()}] without waiting`)
  await Promise.all(values.map((value) => map.write(key, value, CALL)))
  const found = (await map.read(key, CALL)).values
  if (found[0] !== values.at(-1)) actor.broken(`${key} is [${found.join()}] after the writes [${values.join()}]`)
  return found
}

/** Clears a map between two writes, without waiting. */
async function clear(actor: Actor): Promise<unknown> {
  const kind = pick(actor, LED_KINDS)
  const map = mapOf(actor, kind)
  const clearing = ledMap(actor.troupe, kind, `kinds.${kind}`)
  actor.note(`${kind}: write ${KEYS[0]}, clear, and write ${KEYS[1]} without waiting`)
  const [, deleted] = await Promise.all([
    map.write(KEYS[0], 1, CALL),
    clearing.clear(CALL),
    map.write(KEYS[1], 2, CALL),
  ])
  const keys = await map.keys(CALL)
  if (keys.join() !== KEYS[1]) actor.broken(`[${keys.join()}] are left of a map that was cleared between two writes`)
  return deleted
}

/** Counts in a key that expires. */
function count(actor: Actor): Promise<unknown> {
  const [kind, key, ttl] = [pick(actor, LED_KINDS), actor.pick(...KEYS), actor.pick(...TTL_MS)]
  actor.note(`${kind}: increment ${key} with a ttl of ${ttl}`)
  return ledMap(actor.troupe, kind, `kinds.${kind}`).increment(key, 1, { ttl, ...CALL })
}

/** Exchanges the values of two keys in maps of any kinds, in one transaction. */
function exchange(actor: Actor): Promise<unknown> {
  const places = KEYS.map((key) => {
    const kind = pick(actor, LED_KINDS)
    return { map: defineLedMap(kind, `kinds.${kind}`), key }
  })
  actor.note(`exchange ${places.map(({ map, key }) => `${key} of ${map.name}`).join(' and ')}`)
  return actor.troupe.transaction(async ({ get, set, delete: remove }) => {
    const found = await Promise.all(places.map(({ map, key }) => get(map, key)))
    for (const [at, { map, key }] of places.toReversed().entries()) {
      if (found[at] === undefined) remove(map, key)
      else set(map, key, found[at], { keepTtl: true })
    }
    return found
  }, CALL)
}

/** Deletes a key with the context of a read. A value that was written since must stay. */
async function unread(actor: Actor): Promise<unknown> {
  const [map, key] = [mapOf(actor, pick(actor, EVENTUAL_KINDS)), actor.pick(...KEYS)]
  const isChanged = actor.pick(true, false)
  actor.note(`${map.kind}: read ${key}, ${isChanged ? 'write it, ' : ''}and delete what was read`)
  await map.write(key, 1, CALL)
  const { context = '' } = await map.read(key, CALL)
  if (isChanged) await map.write(key, 2, CALL)
  await map.write(key, undefined, { ...CALL, context }).catch(ignoreConflict)
  const { values } = await map.read(key, CALL)
  if (values.length > 0 !== isChanged) actor.broken(`${key} is [${values.join()}] after a deletion with a context`)
  return values
}

/** Remembers the cursor of a watch of some keys. */
async function mark(actor: Actor): Promise<unknown> {
  const [kind, key] = [pick(actor, LED_KINDS), actor.pick(...KEYS)]
  const map = ledMap(actor.troupe, kind, `kinds.${kind}`)
  actor.note(`${kind}: watch ${key}, write it, and remember the cursor`)
  for await (const { cursor } of map.watch({ prefix: key, onStanding: () => map.set(key, 0, CALL) }))
    return actor.remember(actor.memories.cursors, `${kind} ${cursor}`)
  return undefined
}

/** Watches all keys from a remembered cursor up to now. */
async function resume(actor: Actor): Promise<unknown> {
  const [name, from] = actor.recent(actor.memories.cursors)?.split(' ') ?? []
  const kind = LED_KINDS.find((one) => one === name)
  if (kind === undefined || from === undefined) return undefined
  const map = ledMap(actor.troupe, kind, `kinds.${kind}`)
  actor.note(`${kind}: watch all keys from a cursor`)
  const { revision } = await map.set('c/end', 0, CALL)
  const changes: string[] = []
  for await (const change of map.watch({ from })) {
    if (change.revision === revision) break
    changes.push(`${change.type} ${change.key}`)
  }
  // Each driver chooses the order in which a `clear` deletes keys.
  return changes.sort()
}
