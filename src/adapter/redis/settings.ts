/** Checks the settings of Redis on which the promises of the driver depend. */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, Receipt } from '../../contract/contract.ts'
import { warn } from '../shared/warning.ts'
import { listOf, type RedisLink, textOf } from './link.ts'

const CONNECT_MS: Millis = 5000
const LEAST_VERSION = 6

export class Settings {
  /** The guarantees of a write. Replicas get the write later, so that a failover can lose it. */
  receipt: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' }
  readonly #link: RedisLink

  constructor(link: RedisLink) {
    this.#link = link
  }

  /**
   * Checks the server. Rejects if no server answers, if it is too old, or if it may delete keys when its memory is
   * full.
   */
  async check(options: CallOptions): Promise<void> {
    await this.#link.calls.run({ timeout: CONNECT_MS, ...options }, async (signal) => {
      const info = await this.#infoOf(signal)
      const [, version = '', major = LEAST_VERSION] = /redis_version:((\d+)\S*)/.exec(info) ?? []
      if (Number(major) < LEAST_VERSION) {
        throw new TroupeError(
          'UNSUPPORTED',
          `this Redis has version ${version}: upgrade it to ${LEAST_VERSION} or later`,
        )
      }
      if (!info.includes('maxmemory_policy:')) warnOfPolicy()
      checkPolicy(info)
      if (/aof_enabled:1/.test(info)) this.receipt = { ...this.receipt, durability: await this.#syncs(signal) }
    })
  }

  /** Rejects unless Redis answers and accepts writes, and if an operator has allowed it to delete keys meanwhile. */
  async ping(options: CallOptions): Promise<void> {
    const info = await this.#link.calls.run(options, (signal) => this.#infoOf(signal))
    checkPolicy(info)
    if (info.includes('role:slave') && !info.includes('cluster_enabled:1')) {
      throw new TroupeError('UNREACHABLE', 'this Redis is a replica: check that the address leads to the primary')
    }
  }

  /** Asks Redis for its settings and state. Returns an empty text if the user may not ask. */
  async #infoOf(signal: AbortSignal): Promise<string> {
    try {
      return textOf(await this.#link.command((client) => client.info(), signal))
    } catch (error) {
      if (isTroupeError(error, 'FORBIDDEN')) return ''
      throw error
    }
  }

  /** Returns whether each write is synced, or only written to the operating system. */
  async #syncs(signal: AbortSignal): Promise<'disk' | 'os'> {
    try {
      const reply = await this.#link.command((client) => client.config('GET', 'appendfsync'), signal)
      return listOf(reply).map(textOf)[1] === 'always' ? 'disk' : 'os'
    } catch (error) {
      if (isTroupeError(error, 'FORBIDDEN', 'INTERNAL')) return 'os'
      throw error
    }
  }
}

function checkPolicy(info: string): void {
  const [, policy = 'noeviction'] = /maxmemory_policy:(\S+)/.exec(info) ?? []
  if (policy === 'noeviction') return
  throw new TroupeError(
    'UNSUPPORTED',
    `Redis has \`maxmemory-policy ${policy}\` and may delete data: run \`CONFIG SET maxmemory-policy noeviction\`, or use another Redis`,
  )
}

function warnOfPolicy(): void {
  const message = 'Redis does not tell its `maxmemory-policy`: make sure that it is `noeviction`, or data can vanish'
  warn('REDIS_UNCHECKED', message)
}
