/**
 * Restores the newest backup into a new cluster. Closed shards grant no lock, so the member with the first name does the
 * work. If two nodes believe that they are this member, the turns of the restoration stop one of them.
 */

import { defined } from '../../../base/argument.ts'
import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { ignoreConflict, isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { historyOf, refuseContested, type StoredBackup } from './history.ts'
import { type BackupPorts, type Failure, failureOf, WAITS } from './ports.ts'
import { SharedRecord } from './record.ts'

const POLL_MS: Millis = 100
const ANSWER_MS: Millis = 2000
const RETRIES: Pauses = { firstMs: 1000, longestMs: 15_000 }

export class FirstStart {
  readonly #ports: BackupPorts
  /** How often the present attempt has begun to read its backup. The first reading checks it, and the second loads it. */
  #readings = 0

  constructor(ports: BackupPorts) {
    this.#ports = ports
  }

  /** Resolves when the node may serve, or when the signal has aborted. */
  async run(): Promise<void> {
    const { signal } = this.#ports
    for (let failures = 0; !signal.aborted; ) {
      try {
        if (await this.#isOver()) return this.#ports.publish({ isRestoring: false })
        await pauseUnlessAborted(this.#ports, POLL_MS, signal)
      } catch (error) {
        if (!signal.aborted && !isTroupeError(error, 'FENCED')) this.#report(failureOf(error))
        this.#readings = 0
        await pauseUnlessAborted(this.#ports, pauseLength(RETRIES, failures++), signal)
      }
    }
  }

  async #isOver(): Promise<boolean> {
    const { driver, node: self, signal } = this.#ports
    const cluster = await driver.backups.identity({ signal, timeout: Number.POSITIVE_INFINITY })
    const { members } = await driver.status({ signal })
    const names = members.flatMap(({ node, state }) => (state === 'down' ? [] : [node])).sort()
    const ask = (node: string) => driver.nodes.ask(node, { type: 'firstStart' }, { signal, timeout: ANSWER_MS })
    const answers = await Promise.all(names.map((node) => ask(node).catch(() => undefined)))
    if (answers.some((answer) => answer?.isOver)) return true
    const first = answers.findIndex((answer) => answer !== undefined)
    if (first >= 0 && names[first] !== self) {
      this.#publish(answers[first]?.failure)
      return false
    }
    const content = await driver.backups.content({ signal }).catch((error: unknown) => {
      // Shards that still load their data, or elect a leader, are no failure of the restoration.
      if (!isTroupeError(error, ...WAITS)) throw error
    })
    if (content === undefined) return false
    await (content === 'data' ? this.#complete() : this.#restoreNewest(cluster, content))
    return true
  }

  async #restoreNewest(cluster: number, content: 'nothing' | 'part'): Promise<void> {
    const { archive } = this.#ports
    const history = await historyOf(archive)
    const isOwn = history.length === 0 || history.some((backup) => backup.cluster === cluster)
    if (content === 'nothing' && isOwn) return
    for (const [at, backup] of history.entries()) {
      refuseContested(history.slice(at), archive.target)
      if (await this.#tryToRestore(backup)) return
    }
    throw new TroupeError('DATA_DAMAGED', `${archive.target} has no undamaged backup: copy a good one there`)
  }

  /** A restoration sets the marks of conversions after it has opened the shards. Its node may have died in between. */
  async #complete(): Promise<void> {
    const { driver, archive, signal } = this.#ports
    const { ancestor, number, failures } = await new SharedRecord(driver).read({ signal })
    if (ancestor === undefined || failures > 0) return
    const restored = (await historyOf(archive)).find((one) => one.cluster === ancestor && one.number === number)
    if (restored !== undefined) await this.#tryToRestore(restored).catch(ignoreConflict)
  }

  /** Resolves with false if the backup is damaged. No other error leads to an older backup, which would lose writes. */
  async #tryToRestore(backup: StoredBackup): Promise<boolean> {
    const { driver, archive, signal, log } = this.#ports
    const name = `${backup.name} in ${archive.target}`
    this.#readings = 0
    try {
      await driver.backups.restore(() => this.#read(backup), { signal })
    } catch (error) {
      if (this.#readings > 1 || !isTroupeError(error, 'DATA_DAMAGED', 'INVALID_ARGUMENT')) throw error
      const message = `${name} is cut off or damaged, so the cluster tries the backup before it: check that storage`
      log.add({ level: 'error', module: 'backup', code: 'DATA_DAMAGED', message })
      return false
    }
    log.add({ level: 'warn', module: 'backup', code: 'RESTORED', message: `this new cluster has restored ${name}` })
    return true
  }

  async *#read(backup: StoredBackup): AsyncGenerator<Uint8Array> {
    this.#readings++
    for await (const chunk of this.#ports.archive.read(backup)) {
      this.#publish(undefined)
      yield chunk
    }
  }

  #report({ code, message }: Failure): void {
    this.#ports.log.add({
      level: 'error',
      module: 'backup',
      code,
      message: `the restoration has failed, and will be repeated: ${message}`,
    })
    // The load may wait for a member that is down. A published failure would end `open`, and so the other members too.
    if (this.#readings < 2 || !WAITS.includes(code)) this.#publish({ code, message })
  }

  #publish(failure: Failure | undefined): void {
    this.#ports.publish({ isRestoring: true, ...defined({ failure }) })
  }
}
