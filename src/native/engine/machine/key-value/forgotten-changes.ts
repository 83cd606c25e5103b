/**
 * Remembers, for each map, the newest change that the change log has dropped. So a watch of a quiet map can resume from
 * an old revision although busy maps have filled the log since.
 */

export class ForgottenChanges {
  readonly #limit: number
  /** The revision up to which changes of any map may be forgotten. */
  #anywhere = 0
  /** The newest forgotten change of each map, in the order of their revisions. */
  readonly #byMap: Map<string, number> = new Map()
  newest = 0

  /**
   * @param limit how many maps have an entry of their own; at the limit, the one that has been quiet for longest loses
   * it
   */
  constructor(limit: number) {
    this.#limit = limit
  }

  /** Returns the revision after which no change of this map is forgotten. */
  revisionIn(map: string): number {
    return this.#byMap.get(map) ?? this.#anywhere
  }

  /**
   * Notes the newest change of each map that is forgotten now. Only a map that was cleared may have a higher revision
   * here already.
   */
  add(newestByMap: ReadonlyMap<string, number>): void {
    for (const [map, revision] of [...newestByMap].sort(([, a], [, b]) => a - b)) {
      const newest = Math.max(revision, this.#byMap.get(map) ?? 0)
      this.#byMap.delete(map)
      this.#byMap.set(map, newest)
      this.newest = Math.max(this.newest, newest)
    }
    for (const [map, revision] of this.#byMap) {
      if (this.#byMap.size <= this.#limit) return
      this.#byMap.delete(map)
      this.#anywhere = Math.max(this.#anywhere, revision)
    }
  }

  /** Counts every change up to this revision as forgotten. */
  reset(revision: number): void {
    this.#byMap.clear()
    this.#anywhere = revision
    this.newest = revision
  }
}
