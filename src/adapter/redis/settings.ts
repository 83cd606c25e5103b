/** Checks the settings of Redis on which the promises of the driver depend. */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, Receipt } from '../../contract/contract.ts'
import { isProduction } from '../../platform/system/hosting.ts'
import { warn } from '../shared/warning.ts'
import type { Client } from './connect.ts'
import type { RedisLink } from './link.ts'
import { refusalOf } from './refusal.ts'
import { listOf, textOf } from './reply.ts'
import type { Route } from './servers.ts'

const CONNECT_MS: Millis = 5000
const LEAST_VERSION = 6

export class Settings {
  /** The guarantees of a write. Replicas get the write later, so that a failover can lose it. */
  receipt: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' }
  readonly #link: RedisLink
  readonly #allowsEviction: boolean
  readonly #needsLog: boolean
  /** Why a restart of Redis may lose messages and records. */
  #lack: string | undefined

  constructor(link: RedisLink, allowsEviction: boolean, allowsMemory: boolean) {
    this.#link = link
    this.#allowsEviction = allowsEviction
    this.#needsLog = !allowsMemory && isProduction(process.env)
  }

  /** Throws in production if Redis would keep a message or a record only in memory. Maps may be caches. */
  refuseLoss(): void {
    if (this.#lack === undefined) return
    throw new TroupeError(
      'UNSUPPORTED',
      `Redis ${this.#lack}, so a restart may lose messages and records, which production does not allow: set \`appendonly yes\` and allow the command INFO, or accept the loss with \`redis(url, { durability: 'memory' })\``,
    )
  }

  /**
   * Checks one server. Rejects if no server answers, if it is too old, or if it may delete keys when its memory is
   * full.
   */
  async check(options: CallOptions): Promise<void> {
    await this.#link.calls.run({ timeout: CONNECT_MS, ...options }, async (signal) => {
      const info = await this.#infoOf(undefined, signal)
      const [, version = '', major = LEAST_VERSION] = /redis_version:((\d+)\S*)/.exec(info) ?? []
      if (Number(major) < LEAST_VERSION) {
        throw new TroupeError(
          'UNSUPPORTED',
          `this Redis has version ${version}: upgrade it to ${LEAST_VERSION} or later`,
        )
      }
      if (!this.#allowsEviction && !info.includes('maxmemory_policy:')) warnOfPolicy()
      this.#checkPolicy(info)
      if (this.#needsLog) this.#noteLog([info, ...(await this.#infosOfPrimaries(signal))])
      if (/aof_enabled:1/.test(info)) this.receipt = { ...this.receipt, durability: await this.#syncs(signal) }
    })
  }

  /** Rejects unless each primary answers and accepts writes, and if an operator has allowed one to delete keys. */
  ping(options: CallOptions): Promise<void> {
    return this.#link.calls.run(options, async (signal) => {
      const infos = [await this.#infoOf(undefined, signal), ...(await this.#infosOfPrimaries(signal))]
      if (this.#needsLog) this.#noteLog(infos)
      for (const info of infos) this.#checkPolicy(info)
      if (infos.some((info) => info.includes('role:slave') && !info.includes('cluster_enabled:1'))) {
        throw new TroupeError('UNREACHABLE', 'this Redis is a replica: check that the address leads to the primary')
      }
    })
  }

  #noteLog(infos: readonly string[]): void {
    const info = infos.find((text) => !text.includes('aof_enabled:1'))
    if (info === undefined) this.#lack = undefined
    else this.#lack = info.includes('aof_enabled:0') ? 'has `appendonly no`' : 'hides its setting `appendonly`'
  }

  #infosOfPrimaries(signal: AbortSignal): Promise<string[]> {
    return Promise.all(Array.from(this.#link.servers.primaries, (route) => this.#infoOf(route, signal)))
  }

  /** The policies `volatile-…` delete only keys with an expiry of Redis. The driver gives one only to hints. */
  #checkPolicy(info: string): void {
    const [, policy = 'noeviction'] = /maxmemory_policy:(\S+)/.exec(info) ?? []
    if (this.#allowsEviction || policy === 'noeviction' || policy.startsWith('volatile-')) return
    throw new TroupeError(
      'UNSUPPORTED',
      `Redis has \`maxmemory-policy ${policy}\` and may delete data: set \`maxmemory-policy noeviction\` at the server or its provider, or accept the loss with \`allowEviction: true\``,
    )
  }

  /** Asks Redis for its settings and state. Returns an empty text if the user may not ask. */
  async #infoOf(route: Route, signal: AbortSignal): Promise<string> {
    const ask = (client: Client): Promise<unknown> => client.info().catch(unlessHidden)
    return textOf(await this.#link.command(route, ask, signal))
  }

  /** Returns whether each write is synced, or only written to the operating system. */
  async #syncs(signal: AbortSignal): Promise<'disk' | 'os'> {
    const ask = (client: Client): Promise<unknown> => client.config('GET', 'appendfsync').catch(unlessHidden)
    return listOf(await this.#link.command(undefined, ask, signal)).map(textOf)[1] === 'always' ? 'disk' : 'os'
  }
}

/** Turns the refusal of a question into an empty answer. Providers forbid such commands, or remove them. */
function unlessHidden(error: unknown): null {
  if (isTroupeError(refusalOf(error, true).error, 'FORBIDDEN', 'UNSUPPORTED', 'INTERNAL')) return null
  throw error
}

function warnOfPolicy(): void {
  const message =
    'Redis does not tell its `maxmemory-policy`: make sure that it is `noeviction` or `volatile-…`, and then end this warning with `allowEviction: true`'
  warn('REDIS_UNCHECKED', message)
}
