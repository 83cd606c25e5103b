/** Reads and changes the state of a consumer group where its engine keeps it. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { isTransient, type RetryPolicy, retry } from '../../../call/retry.ts'
import { REAL_TIME } from '../time.ts'
import type { GroupState } from './state.ts'

/** A text that an engine keeps; `''` if there is none. */
export interface StoredText {
  readonly text: string
  /** The version of the text, in the engine's own terms. */
  readonly revision: number | string
}

/** Keeps one text in an engine. Both methods may reject with errors that pass by themselves. */
export interface TextStore {
  read(signal: AbortSignal): Promise<StoredText>
  /** Replaces the text. Resolves with undefined if the text is no longer `present`, and changes nothing then. */
  replace(present: StoredText, text: string, signal: AbortSignal): Promise<StoredText | undefined>
  /**
   * Notes a member's sign of life within about a second, more cheaply than `replace`. Resolves with the state without
   * its offsets, or with undefined if that has failed.
   */
  renew?(member: string, now: WallMillis, keepMs: Millis, signal: AbortSignal): Promise<GroupState | undefined>
  /** Called when the member has left its group. */
  close?(): void
}

/** A repeated change does no harm. The jitter of the pauses keeps members from colliding again and again. */
const RETRY: RetryPolicy = {
  firstMs: 20,
  longestMs: 400,
  isTransient,
}

export class GroupRecord {
  readonly #store: TextStore
  #known: StoredText | undefined

  constructor(store: TextStore) {
    this.#store = store
  }

  /** Notes that the state has changed in another way. */
  forget(): void {
    this.#known = undefined
  }

  /**
   * Changes the state, through outages and changes by others.
   *
   * @param change gets the present state, and returns the next one or `null` to delete it. It runs again whenever another
   * member was faster. If it returns the state that it got, nothing changes.
   */
  change(
    signal: AbortSignal,
    change: (state: GroupState | undefined) => GroupState | undefined | null,
  ): Promise<GroupState | undefined> {
    return retry(REAL_TIME, RETRY, signal, async () => {
      for (;;) {
        const known = this.#known
        this.#known = undefined
        const present = known ?? (await this.#store.read(signal))
        const state = stateOf(present)
        const next = change(state)
        if (next !== state) {
          this.#known = await this.#store.replace(present, next ? JSON.stringify(next) : '', signal)
          if (this.#known !== undefined) return next ?? undefined
          throw new TroupeError('TIMEOUT', 'others keep changing the consumer group: try again')
        }
        // Look again before believing that there is nothing to change, because others may have changed the state.
        if (known === undefined) return state
      }
    })
  }
}

function stateOf({ text }: StoredText): GroupState | undefined {
  return text === '' ? undefined : (JSON.parse(text) as GroupState)
}
