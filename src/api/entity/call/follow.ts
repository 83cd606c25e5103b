/** Tells a client the state of an entity, and each later one: see decision 161. */

import { defined } from '../../../base/argument.ts'
import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import type { Change, Revision } from '../../../contract/contract.ts'
import type { Follower } from '../../message/follow.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { readState } from '../state/journal.ts'
import { isPresent } from '../state/record.ts'
import { type Found, loadEntity } from '../state/stored.ts'

/** A committed state of an entity. */
export interface EntityState {
  /** The id of the entity. */
  readonly id: string
  /** The state. An entity that does not exist has the first state of its definition. */
  readonly state: unknown
  /** The revision of the state; `0n` if the entity does not exist. */
  readonly revision: Revision
}

/** A position is the revision that the client has, and then the cursor of its change if a watch has brought it. */
export class EntityFollowing {
  readonly #parts: MessageParts
  readonly #definition: EntityDefinition
  readonly #id: string
  readonly #client: Follower
  #revision: string
  #cursor: string | undefined
  /** The state that the client has got last. Timers and stored replies change an entity, but not its state. */
  #shown: Uint8Array | undefined

  constructor(parts: MessageParts, definition: EntityDefinition, id: string, client: Follower) {
    const [, revision = '', cursor] = /^(\d+)(?: (.+))?$/s.exec(client.lastId) ?? []
    this.#parts = parts
    this.#definition = definition
    this.#id = id
    this.#client = client
    this.#revision = revision
    this.#cursor = cursor
  }

  async run(): Promise<void> {
    for (;;) {
      const over = new JoinedSignal([this.#client.signal])
      try {
        return await this.#watch(over.signal)
      } catch (error) {
        const isUnknown = this.#cursor !== undefined && isTroupeError(error, 'INVALID_ARGUMENT')
        if (!isUnknown && !isTroupeError(error, 'COMPACTED')) throw error
        this.#cursor = undefined
      } finally {
        over.abort(undefined)
        over.release()
      }
    }
  }

  /** Without a cursor, it reads the entity once the watch stands, and skips the changes that this read has seen. */
  async #watch(signal: AbortSignal): Promise<void> {
    const { maps, watches } = this.#parts.driver
    const { map } = this.#definition
    const from = this.#cursor
    const standing = Promise.withResolvers<void>()
    const options = { signal, ...defined({ from }), onStanding: () => standing.resolve() }
    const changes = watches.watch(map, { from: this.#id, until: `${this.#id}\0` }, options)[Symbol.asyncIterator]()
    let next = changes.next()
    await Promise.race([standing.promise, next])
    // From here on, a state that this program cannot read ends the stream, and the client asks another replica.
    this.#client.open()
    let seen = 0n
    if (from === undefined) {
      const found = await maps.get(map, this.#id, { signal })
      if (found.value !== undefined) seen = found.revision
      await this.#show(found, undefined)
    }
    try {
      for (let step = await next; step.done !== true; step = await next) {
        const change: Change = step.value
        if (change.revision > seen)
          await this.#show(change.type === 'set' ? change : { value: undefined }, change.cursor)
        next = changes.next()
      }
    } finally {
      void changes.return?.().catch(() => {})
    }
  }

  #show(found: Found, cursor: string | undefined): Promise<void> | undefined {
    const [definition, id, { codec }] = [this.#definition, this.#id, this.#parts]
    const { stored, decoded } = loadEntity(found, definition, id, codec)
    const exists = isPresent(stored.record)
    const [revision, bytes] = exists ? [stored.revision, stored.record.state] : [0n, NO_BYTES]
    const isKnown = `${revision}` === this.#revision || (this.#shown !== undefined && equalBytes(this.#shown, bytes))
    this.#shown = bytes
    if (isKnown) return undefined
    this.#revision = `${revision}`
    this.#cursor = cursor
    const { state } = decoded ?? { state: exists ? readState(definition, stored.record, codec) : definition.state(id) }
    const item: EntityState = { id, state, revision }
    return this.#client.send(item, cursor === undefined ? `${revision}` : `${revision} ${cursor}`, () => state)
  }
}
