/** Reads and changes the state of a consumer group where its engine keeps it. */

import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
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
}

/** The longest pause before a further attempt. It is random, so that several members do not collide again and again. */
const PAUSE_MS: Millis = 30
const LONGEST_PAUSE_MS: Millis = 500

export class GroupRecord {
  readonly #store: TextStore
  #known: StoredText | undefined

  constructor(store: TextStore) {
    this.#store = store
  }

  async read(signal: AbortSignal): Promise<GroupState | undefined> {
    this.#known = await this.#store.read(signal)
    return stateOf(this.#known)
  }

  /**
   * Changes the state, through outages and changes by others.
   *
   * @param change gets the present state, and returns the next one or `null` to delete it. It runs again whenever another
   * member was faster. If it returns the state that it got, nothing changes.
   */
  async change(
    signal: AbortSignal,
    change: (state: GroupState | undefined) => GroupState | undefined | null,
  ): Promise<GroupState | undefined> {
    for (let pause = PAUSE_MS; ; pause = Math.min(pause * 2, LONGEST_PAUSE_MS)) {
      signal.throwIfAborted()
      try {
        const isFresh = this.#known === undefined
        const present = this.#known ?? (await this.#store.read(signal))
        const state = stateOf(present)
        const next = change(state)
        if (next !== state) {
          this.#known = undefined
          this.#known = await this.#store.replace(present, next ? JSON.stringify(next) : '', signal)
          if (this.#known !== undefined) return next ?? undefined
        } else if (isFresh) return state
        else {
          // Look again before believing that there is nothing to change, because others may have changed the state.
          this.#known = undefined
          continue
        }
      } catch (error) {
        if (!isPassing(error) || signal.aborted) throw error
        this.#known = undefined
      }
      await sleep(randomInt(pause), undefined, { signal }).catch(() => undefined)
    }
  }
}

function stateOf({ text }: StoredText): GroupState | undefined {
  return text === '' ? undefined : (JSON.parse(text) as GroupState)
}

/** Whether the same call can succeed later. A repeated change does no harm. */
function isPassing(error: unknown): boolean {
  return isTroupeError(error) && (error.retryable || error.code === 'OUTCOME_UNKNOWN')
}
