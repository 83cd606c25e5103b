/** Finds the readers of a partition that must be notified, without asking all others. */

import type { TopicFollower } from '../table/leader-view.ts'

/** The readers of each partition. Invariant: only partitions and topics with readers have entries. */
export class Followers {
  readonly #byTopic: Map<string, Map<number, Set<TopicFollower>>> = new Map()
  #changed: Set<TopicFollower> = new Set()

  add(follower: TopicFollower): void {
    const { topic, partition } = follower
    const partitions = this.#byTopic.get(topic) ?? new Map<number, Set<TopicFollower>>()
    this.#byTopic.set(topic, partitions)
    const followers = partitions.get(partition)
    if (followers === undefined) partitions.set(partition, new Set([follower]))
    else followers.add(follower)
  }

  delete(follower: TopicFollower): void {
    const { topic, partition } = follower
    const partitions = this.#byTopic.get(topic)
    const followers = partitions?.get(partition)
    followers?.delete(follower)
    if (followers?.size === 0) partitions?.delete(partition)
    if (partitions?.size === 0) this.#byTopic.delete(topic)
    this.#changed.delete(follower)
  }

  appended(topic: string, partition: number): void {
    if (this.#byTopic.size === 0) return
    for (const follower of this.#byTopic.get(topic)?.get(partition) ?? []) this.#changed.add(follower)
  }

  deleted(topic: string): void {
    for (const followers of this.#byTopic.get(topic)?.values() ?? []) {
      for (const follower of followers) {
        follower.isDeleted = true
        this.#changed.add(follower)
      }
    }
  }

  take(): readonly TopicFollower[] {
    // The leader asks after each entry, and `clear` allocates a new table.
    if (this.#changed.size === 0) return []
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }
}
