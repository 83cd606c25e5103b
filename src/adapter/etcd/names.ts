/** Where the driver stores things in etcd: `PREFIX/maps/users/ann` has the key `ann` of the map `users`. */

import { below, type Range } from './api.ts'

export class EtcdKeys {
  readonly #prefix: string

  /**
   * Names the keys of a driver.
   *
   * @param prefix the beginning of all keys of the driver, which ends with `/`
   */
  constructor(prefix: string) {
    this.#prefix = prefix
  }

  get maps(): string {
    return `${this.#prefix}maps/`
  }

  /** The beginning of the keys of all locks. */
  get locks(): string {
    return `${this.#prefix}locks/`
  }

  mapFolder(map: string): string {
    return `${this.maps}${encodeURIComponent(map)}/`
  }

  /** The name of the map whose entries are in this folder. */
  mapOf(folder: string): string {
    return decodeURIComponent(folder.slice(this.maps.length, -1))
  }

  lock(name: string): LockNames {
    const folder = `${this.locks}${encodeURIComponent(name)}/`
    return {
      all: below(folder),
      last: `${folder}last`,
      holders: below(`${folder}holders/`),
      waiters: below(`${folder}waiters/`),
      holder: (token) => `${folder}holders/${token}`,
      waiter: (id) => `${folder}waiters/${id}`,
    }
  }

  /** The name of the lock to which a key belongs. */
  lockOf(key: string): string {
    return decodeURIComponent(key.slice(this.locks.length, key.indexOf('/', this.locks.length)))
  }
}

/** The keys of one lock. */
export interface LockNames {
  readonly all: Range
  /** The key that changes with each grant of a lock, and exists while the lock is in use. */
  readonly last: string
  readonly holders: Range
  readonly waiters: Range
  readonly holder: (token: bigint) => string
  readonly waiter: (id: string) => string
}
