/**
 * Makes the keys that the driver uses in Redis. All keys of a queue or map have its name in braces, so that they share
 * a slot.
 */
export class RedisKeys {
  readonly #prefix: string

  constructor(prefix: string) {
    this.#prefix = prefix
  }

  /** The key of the set with the names of all queues. */
  get queues(): string {
    return `${this.#prefix}queues`
  }

  /** The key of the sorted set with the names of the maps that have keys with a `ttl`. */
  get expiring(): string {
    return `${this.#prefix}expiring`
  }

  /** The key of the set with the names of all topics. */
  get topics(): string {
    return `${this.#prefix}topics`
  }

  queue(name: string): string {
    return `${this.#prefix}queue:{${name}}`
  }

  map(name: string): string {
    return `${this.#prefix}map:{${name}}`
  }

  topic(name: string): string {
    return `${this.#prefix}topic:{${name}}`
  }
}
