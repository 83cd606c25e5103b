/** Remembers the objects of the state that a handler was given, to tell them from those of the application. */

/** How often the list is searched before a set takes its place. */
const MOST_SEARCHES = 16

/** A list is much faster than a set here, because most objects are taken in the order in which they were added. */
export class GivenObjects {
  readonly #list: (object | undefined)[] = []
  #next = 0
  #searches = 0
  #set: Set<object | undefined> | undefined

  add(value: object): void {
    this.#list.push(value)
  }

  /** Removes an object. Returns false if the handler was not given it, or it was taken before. */
  take(value: object): boolean {
    if (this.#set !== undefined) return this.#set.delete(value)
    const isNext = this.#list[this.#next] === value
    const at = isNext ? this.#next : this.#list.indexOf(value)
    if (at >= 0) {
      this.#list[at] = undefined
      this.#next = at + 1
    }
    if (!isNext && ++this.#searches > MOST_SEARCHES) this.#set = new Set(this.#list)
    return at >= 0
  }
}
