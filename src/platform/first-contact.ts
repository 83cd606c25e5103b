/** Waits for a cluster while `open` runs: for a node that answers, and for the nodes without which it takes no writes. */

import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../api/runtime/address.ts'
import { type Bar, namesOf, shardProblems } from '../api/runtime/health.ts'
import type { Settings } from '../api/runtime/options.ts'
import type { Troupe } from '../api/runtime/troupe.ts'
import { LinePace } from '../base/backoff.ts'
import { isTroupeError, TroupeError } from '../base/error.ts'
import type { Millis } from '../base/time.ts'
import { isTransient } from '../call/retry.ts'
import type { FacetDriver } from '../contract/contract.ts'
import { closed } from '../contract/errors.ts'
import { restoringReason } from '../contract/model/backup.ts'
import { type ClusterStatus, isServing } from '../contract/model/status.ts'
import type { Channel } from '../native/format/wire/channel.ts'
import type { Log } from '../telemetry/log/log.ts'
import { CredentialFiles } from './network/credentials.ts'
import { isClosedUnanswered } from './network/parallel-dial.ts'
import { type Connected, connectChannel } from './network/tcp-channel.ts'

/** How long to retry when nodes close connections without an answer: they are starting, or have too many. */
const FIRST_CONNECTION_MS: Millis = 5_000
const PAUSE_MS: Millis = 100
const STATUS_MS: Millis = 2_000
/** After how long a program says what it waits for. */
const NOTICE_MS: Millis = 5_000

/** The time for which one call of `open` waits for its cluster. */
export class FirstContact {
  /** Ends the waits, because the Troupe has closed. */
  isCancelled = false
  readonly #settings: Settings
  readonly #log: Log
  readonly #began: Millis = performance.now()
  #noticeAt: Millis = NOTICE_MS
  readonly #told = new Set<string>()

  constructor(settings: Settings, log: Log) {
    this.#settings = settings
    this.#log = log
  }

  /** Connects to another engine. */
  async engine(driver: FacetDriver): Promise<void> {
    const report = ({ message }: Error): void =>
      this.#log.add({ level: 'error', module: 'driver', code: 'ENGINE_FAILING', message })
    await this.#during(
      driver.connect?.({ report }),
      `an answer from ${driver.name}: check the server, its address and the network`,
    )
  }

  /** Awaits a step of `open`, and says what it waits for if that takes long. */
  async #during<Result>(step: Result, reason: string): Promise<Awaited<Result>> {
    const timer = setTimeout(() => this.#tell('UNREACHABLE', reason), NOTICE_MS)
    try {
      return await step
    } finally {
      clearTimeout(timer)
    }
  }

  /** Connects to the first node of `connect` that answers. */
  async firstNode(dial: (address: string) => Promise<Connected>): Promise<{ address: string; channel: Channel }> {
    const addresses = this.#settings.connect.map(formatAddress)
    const absent = `no node answers at ${addresses.join(', ')}`
    for (;;) {
      const errors: unknown[] = []
      for (const address of addresses) {
        try {
          return {
            address,
            channel: (await this.#during(dial(address), `an answer from ${address}: check that node, and the network`))
              .channel,
          }
        } catch (error) {
          errors.push(error)
        }
      }
      // The name of a node that has not started may be unknown, too.
      const mayCome = this.#isWaiting && errors.every((error) => isTroupeError(error, 'UNREACHABLE', 'ADDRESS_INVALID'))
      if (mayCome || (errors.some(isClosedUnanswered) && this.#waited < FIRST_CONNECTION_MS)) {
        await this.#pause(async () => `${absent}. Start one`)
        continue
      }
      // Prefer the answer of a node that refuses: it says more than a node that does not answer.
      const refusal = errors.find((error) => !isTroupeError(error, 'UNREACHABLE'))
      if (refusal !== undefined) throw refusal
      const message = `${absent}: check that one is running, or wait for it with \`waitForCluster\``
      throw new TroupeError('UNREACHABLE', message, { details: { addresses }, cause: errors[0] })
    }
  }

  /** Resolves when all shards take writes. Rejects with `NO_QUORUM`, which names the missing nodes. */
  async writable(troupe: Pick<Troupe, 'cluster'>): Promise<void> {
    let status: ClusterStatus | undefined
    for (;;) {
      status = await troupe.cluster.status({ timeout: STATUS_MS }).catch((error: unknown) => {
        if (!isTransient(error)) throw error
        return status
      })
      if (status !== undefined && status.groups.length > 1 && shardProblems(status).length === 0) {
        if (status.backup !== undefined) await this.restored(troupe)
        return this.filled(async () => (await troupe.cluster.status({ timeout: STATUS_MS })).migration)
      }
      if (!this.#isWaiting) break
      await this.#pause(async () => `${describe(await this.#missing(status), status)}. Start the missing nodes`)
    }
    const missing = await this.#missing(status)
    throw new TroupeError(
      'NO_QUORUM',
      `the cluster takes no writes after ${this.#settings.waitForCluster} ms: ${describe(missing, status)}. ` +
        'Start the missing nodes, repair the network, or raise `waitForCluster`.',
      { details: { missing } },
    )
  }

  /** Waits while a new cluster restores its backup. Only a failure ends this early, because the work would end with the node. */
  async restored(troupe: Pick<Troupe, 'cluster'>): Promise<void> {
    for (const pace = new LinePace(); ;) {
      const { backup } = await troupe.cluster.status()
      if (backup?.isRestoring !== true) return
      if (backup.failure !== undefined && !this.#isWaiting)
        throw new TroupeError(backup.failure.code, restoringReason(backup))
      if (this.#waited > NOTICE_MS && pace.admits(this.#waited))
        this.#tell('RESTORING', `its data: ${restoringReason(backup)}`)
      await sleep(PAUSE_MS)
    }
  }

  /** Resolves unless `troupe migrate` is filling the engine, or when it has switched. Rejects with `OVERLOADED`. */
  async filled(ask: () => Promise<Bar | undefined>): Promise<void> {
    for (let bar: Bar | undefined; ;) {
      bar = await ask().catch((error: unknown) => {
        if (!isTransient(error)) throw error
        return bar
      })
      if (bar?.state !== 'filling') return
      const reason = `\`troupe migrate\` is moving the data here from ${bar.other}`
      if (!this.#isWaiting) {
        const remedy = 'let it switch, or raise `waitForCluster`'
        throw new TroupeError('OVERLOADED', `after ${this.#settings.waitForCluster} ms, ${reason}: ${remedy}`)
      }
      await this.#pause(async () => `${reason}. Let it switch`, 'MIGRATING')
    }
  }

  get #waited(): Millis {
    return performance.now() - this.#began
  }

  get #isWaiting(): boolean {
    return this.#waited < this.#settings.waitForCluster
  }

  async #pause(reason: () => Promise<string>, code = 'NO_QUORUM'): Promise<void> {
    if (this.isCancelled) throw closed()
    if (this.#waited > this.#noticeAt) {
      this.#noticeAt = this.#waited + NOTICE_MS
      const { waitForCluster: limit } = this.#settings
      const end = Number.isFinite(limit) ? ` Otherwise \`waitForCluster\` ends the wait after ${limit} ms.` : ''
      this.#tell(code, `the cluster: ${await reason()}.${end}`)
    }
    await sleep(PAUSE_MS * (0.5 + Math.random()))
  }

  #tell(code: string, reason: string): void {
    if (this.#told.has(reason)) return
    this.#told.add(reason)
    this.#log.add({ level: 'warn', module: 'cluster', code, message: `\`open\` waits for ${reason}` })
  }

  /** Names the members that are down. A cluster that has not started has none, so this asks each address then. */
  async #missing(status: ClusterStatus | undefined): Promise<readonly string[]> {
    const { members = [] } = status ?? {}
    const down = members.filter((member) => !isServing(member))
    if (down.length > 0 && down.every(({ address }) => address !== ''))
      return down.map(({ node, address }) => `${node} at ${address}`)
    const { join, connect, cluster = '' } = this.#settings
    const credentials = await CredentialFiles.load(this.#settings)
    const silent = [...join, ...connect].map(formatAddress).map((address) =>
      connectChannel(address, { credentials, cluster }).then(
        ({ channel }) => channel.close(),
        () => address,
      ),
    )
    const addresses = (await Promise.all(silent)).filter((address) => address !== undefined)
    credentials.close()
    return [...down.map(({ node }) => node), ...addresses]
  }
}

function describe(missing: readonly string[], status: ClusterStatus | undefined): string {
  if (missing.length > 0) return `no answer comes from ${namesOf(missing)}`
  const [problem] = status === undefined ? [] : shardProblems(status)
  return problem?.message.replace(/\.$/, '') ?? 'its first start needs all nodes that `join` or `founders` names'
}
