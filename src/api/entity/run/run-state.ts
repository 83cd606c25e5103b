/** The state of an entity during one run of a handler. */

import { invalidArgument } from '../../../base/argument.ts'
import { equalBytes } from '../../../base/binary/bytes.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { GivenObjects, seal, type View } from '../state/frozen.ts'
import { withEvents } from '../state/journal.ts'
import { nextState } from '../state/synchronous.ts'

const NOTHING = new Uint8Array(0)

/** The state that the entity had before the run. */
export interface FormerState {
  readonly live: { readonly name: string; readonly definition: EntityDefinition }
  /** The state, encoded. For an entity that does not exist, this is its first state. */
  readonly encodedState: Uint8Array
  /** The state, read-only. */
  readonly view: unknown
  /** Returns a new copy of the state, and adds its objects to `given`. */
  copyState(given: GivenObjects): unknown
  /** Creates a first state, encoded. */
  firstState(): Uint8Array
  /** Returns a read-only copy of a result of `apply`. */
  frozen(state: unknown): unknown
}

/** The state after a run that has changed it. */
export interface NextState {
  /** The encoded state; empty if the entity is deleted. */
  readonly state: Uint8Array
  /** The new state, if it need not be decoded again. */
  readonly view: View | undefined
}

export class RunState {
  /** Whether the handler has destroyed the entity. It may have begun a new state since. */
  isDestroyed = false
  readonly #former: FormerState
  readonly #codec: ValueCodec
  #state: unknown
  #hasState = false
  #isReplaced = false
  readonly #given = new GivenObjects()
  /** The events that the handler has recorded, encoded. */
  #events: Uint8Array[] | undefined
  /** Whether the entity is destroyed, and has no new state. */
  #isGone = false
  /** The destroyed state, which the handler may still read. Its bytes reveal a later change. */
  #remains: { readonly state: unknown; readonly bytes: Uint8Array } | undefined

  constructor(former: FormerState, codec: ValueCodec) {
    this.#former = former
    this.#codec = codec.for(former.live.definition)
  }

  read(): unknown {
    if (this.#hasState) return this.#state
    const keepsEvents = this.#former.live.definition.apply !== undefined
    this.#state = keepsEvents ? this.#former.view : this.#former.copyState(this.#given)
    this.#hasState = true
    if (this.#isGone) this.#keepRemains()
    return this.#state
  }

  replace(state: unknown): void {
    this.#state = state
    this.#hasState = true
    this.#isReplaced = true
    this.#isGone = false
    this.#remains = undefined
  }

  apply(event: unknown): void {
    const { name, apply } = this.#former.live.definition
    if (apply === undefined)
      throw invalidArgument(
        `entity '${name}' stores no events: define it with \`apply\`, or change \`self.state\` instead`,
      )
    const encoded = this.#codec.encode(event)
    this.revive()
    // Apply the decoded event, as loading the entity does later.
    const next = nextState(apply(this.read() as never, this.#codec.decode(encoded) as never), '`apply`', name)
    this.#state = this.#former.frozen(this.#codec.convert(next))
    this.#events ??= []
    this.#events.push(encoded)
  }

  destroy(): void {
    this.isDestroyed = true
    this.#isGone = true
    if (this.#hasState) this.#keepRemains()
  }

  /** Begins a destroyed entity anew, with a first state. */
  revive(): void {
    if (!this.#isGone) return
    const state = this.#codec.decode(this.#former.firstState())
    this.#state = this.#former.live.definition.apply === undefined ? state : this.#former.frozen(state)
    this.#hasState = true
    this.#isGone = false
  }

  /** Returns the state after the run; undefined if the run has not changed it. */
  end(): NextState | undefined {
    const codec = this.#codec
    const state = this.#state
    if (this.#remains !== undefined && !equalBytes(this.#comparable(this.#remains.state), this.#remains.bytes))
      throw invalidArgument(
        `${this.#former.live.name} changed its state after \`self.destroy()\`: change it before, or assign a new \`self.state\` to begin anew`,
      )
    if (this.#isGone) return { state: NOTHING, view: undefined }
    if (!this.#hasState) return undefined
    if (this.#events !== undefined) {
      const snapshot = (): Uint8Array => codec.encode(state)
      const bytes = this.isDestroyed ? snapshot() : withEvents(this.#former.encodedState, this.#events, snapshot)
      return { state: bytes, view: { state, isTree: false } }
    }
    // If an entity keeps events, only `repair` changes its state without one.
    const keepsEvents = this.#former.live.definition.apply !== undefined
    if (keepsEvents && !this.isDestroyed && !this.#isReplaced) return undefined
    const bytes = codec.encode(state)
    // If work that the handler left behind changes the state now, it throws, so no such change is lost or committed.
    const sealed = seal(state, this.#given)
    const view = this.#former.live.definition.values === undefined ? sealed : undefined
    return !this.isDestroyed && equalBytes(bytes, this.#former.encodedState) ? undefined : { state: bytes, view }
  }

  #keepRemains(): void {
    this.#remains = { state: this.#state, bytes: this.#comparable(this.#state) }
  }

  /** A handler may destroy a state that cannot be stored. */
  #comparable(state: unknown): Uint8Array {
    try {
      return this.#codec.unchecked.encode(state)
    } catch {
      return NOTHING
    }
  }
}
