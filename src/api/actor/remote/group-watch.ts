/** The stream of the members of an actor group, and of their changes. */

import type { GroupChange, Members } from './group.ts'

/** How many changes a watch may be behind. If it is more, it gets the list of all members anew. */
const CHANGES_LIMIT = 10_000

const END = { done: true, value: undefined } as const

interface Reader {
  readonly resolve: (result: IteratorResult<GroupChange, undefined>) => void
  readonly reject: (reason: unknown) => void
}

export class GroupWatch implements AsyncIterator<GroupChange, undefined> {
  readonly #members: Members
  readonly #ended: () => void
  readonly #add = (change: GroupChange): void => this.#changed(change)
  #changes: GroupChange[] = []
  /** Whether the members are known. Before that, the watch yields nothing. */
  #hasBegun = false
  /** Whether the watch has missed changes, so that its next item is a list of all members. */
  #isBehind = true
  #readers: Reader[] = []
  #end: { readonly failure?: unknown } | undefined

  /** @param ended called once when the watch ends */
  constructor(members: Members, ended: () => void) {
    this.#members = members
    this.#ended = ended
    members.watchers.add(this.#add)
  }

  /** Called when the members are known. */
  begin(): void {
    this.#hasBegun = true
    const change = this.#readers.length > 0 ? this.#take() : undefined
    if (change !== undefined) this.#readers.shift()?.resolve({ done: false, value: change })
  }

  next(): Promise<IteratorResult<GroupChange, undefined>> {
    const change = this.#take()
    if (change !== undefined) return Promise.resolve({ done: false, value: change })
    if (this.#end === undefined) return new Promise((resolve, reject) => this.#readers.push({ resolve, reject }))
    const { failure } = this.#end
    this.#end = {}
    return failure === undefined ? Promise.resolve(END) : Promise.reject(failure)
  }

  return(): Promise<IteratorResult<GroupChange, undefined>> {
    this.end()
    this.#changes = []
    return Promise.resolve(END)
  }

  /** @param failure thrown to the loop; undefined if the loop just ends */
  end(failure?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = failure === undefined ? {} : { failure }
    this.#isBehind = false
    this.#members.watchers.delete(this.#add)
    const readers = this.#readers
    this.#readers = []
    for (const { resolve, reject } of readers) {
      if (failure === undefined) resolve(END)
      else reject(failure)
    }
    this.#ended()
  }

  #changed(change: GroupChange): void {
    if (this.#isBehind) return
    const reader = this.#readers.shift()
    if (reader !== undefined) reader.resolve({ done: false, value: change })
    else if (this.#changes.push(change) > CHANGES_LIMIT) {
      this.#changes = []
      this.#isBehind = true
    }
  }

  #take(): GroupChange | undefined {
    if (!this.#hasBegun) return undefined
    if (!this.#isBehind) return this.#changes.shift()
    this.#isBehind = false
    return { type: 'members', members: this.#members.list() }
  }
}
