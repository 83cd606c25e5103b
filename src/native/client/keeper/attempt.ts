/** One attempt to add a backup to the history, by the node that holds the lock. */

import { TroupeError } from '../../../base/error.ts'
import { isServing } from '../../../contract/model/status.ts'
import { BackupEncoder, TITLE } from '../backup/format.ts'
import { historyOf, nameOf, readName, type StoredBackup } from './history.ts'
import { type BackupPorts, type Failure, failureOf } from './ports.ts'
import type { LastBackup, SharedRecord } from './record.ts'

export class BackupAttempt {
  readonly #ports: BackupPorts
  readonly #record: SharedRecord
  /** Names the keys and messages that this backup lacks, because a disk has damaged them. */
  #lost: readonly string[] = []

  /** @param ports their signal must also abort when the lock is lost */
  constructor(ports: BackupPorts, record: SharedRecord) {
    this.#ports = ports
    this.#record = record
  }

  /** Rejects if it has stored no backup. A restored cluster only takes its history over in its first attempt. */
  async run(keep: number): Promise<void> {
    const { archive, node, clock, log } = this.#ports
    const record = this.#record
    const history = await historyOf(archive)
    if (record.value.ancestor !== undefined) return this.#inherit(record.value.ancestor, history)
    await this.#review(history)
    const conflict = this.#conflictIn(history)
    const number = Math.max(record.value.number, history[0]?.number ?? 0) + 1
    await record.change({ number, worker: node, target: archive.target })
    await archive.sweep((name) => this.#isAbandoned(name))
    const [began, savedAt] = [clock.now(), clock.wallTime()]
    const name = nameOf({ number, savedAt, cluster: record.value.cluster, isContested: conflict !== undefined })
    const file = await archive.write(name, this.#chunks())
    const whole = this.#lost.length === 0 ? file.name : (record.value.whole ?? history[0]?.name ?? '')
    const finding = conflict ?? this.#loss(history.find((backup) => backup.name === whole))
    const others = history.filter((backup) => backup.name !== whole)
    const failure = await this.#prune(others, keep, conflict !== undefined).then(() => finding, failureOf)
    const last = { ...file, savedAt, tookMs: clock.now() - began }
    await record.change({ last, whole, failure, failures: 0, worker: undefined })
    log.add({ level: 'debug', module: 'backup', code: 'BACKED_UP', message: `${archive.target} has got ${file.name}` })
    if (failure !== undefined) this.#warn(failure)
  }

  async #inherit(ancestor: number, history: readonly StoredBackup[]): Promise<void> {
    const { inherited, number } = this.#record.value
    const restored = history.find((backup) => backup.cluster === ancestor && backup.number === number)
    // Strangers stay out of a history. So later backups are from successors of the ancestor, unless two clusters compete.
    const later = history.filter((backup) => restored !== undefined && backup.number > number)
    const successors = later.some(({ isContested }) => isContested) ? [] : later.map(({ cluster }) => cluster)
    const continued = Array.from(new Set([ancestor, ...successors]), (cluster) => ({
      cluster,
      number: history.find((backup) => backup.cluster === cluster)?.number ?? 0,
    }))
    const remaining = inherited.filter((earlier) => history.some(({ cluster }) => cluster === earlier.cluster))
    const last = asLast(restored)
    await this.#record.change({
      ancestor: undefined,
      inherited: [...remaining, ...continued],
      target: this.#ports.archive.target,
      last: last && { ...last, behindMs: Math.max(0, (later[0] ?? last).savedAt - last.savedAt) },
      failure: undefined,
      failures: 0,
    })
  }

  /** Reports a backup that was cut off, and a last backup that has changed in the target. */
  async #review(history: readonly StoredBackup[]): Promise<void> {
    const { worker, last, number, target } = this.#record.value
    if (worker !== undefined) {
      const message = `backup ${number} was cut off, because ${worker} has stopped or lost its cluster. The next one replaces it`
      await this.#record.change({ worker: undefined, failure: this.#warn({ code: 'LEASE_LOST', message }) })
    }
    const found = history.find(({ name }) => name === last?.name)
    if (last === undefined || found?.bytes === last.bytes) return
    if (found !== undefined) {
      const message = `${last.name} in ${target} has ${found.bytes} bytes, but had ${last.bytes}: check that storage`
      this.#warn({ code: 'DATA_DAMAGED', message })
    } else if (target === this.#ports.archive.target) {
      const message = `${last.name} is missing in ${target}: check that all nodes share this target, and that no other program deletes from it`
      this.#warn({ code: 'DATA_DAMAGED', message })
    }
    await this.#record.change({ last: asLast(history.find((other) => other !== found && this.#record.owns(other))) })
  }

  /** A cluster that has written to the target goes on beside a stranger. Any other cluster must stay out: this throws. */
  #conflictIn(history: readonly StoredBackup[]): Failure | undefined {
    const stranger = history.find((backup) => !this.#record.owns(backup))
    if (stranger === undefined) return undefined
    const found = `${this.#ports.archive.target} has backups of another cluster, such as ${stranger.name}`
    if (history.some(({ cluster }) => cluster === this.#record.value.cluster))
      return { code: 'WRONG_CLUSTER', message: `${found}: give that cluster another target, and move its files there` }
    throw new TroupeError(
      'WRONG_CLUSTER',
      `${found}, so this cluster writes none: give it a target of its own. If the other cluster is gone, restore its newest backup into an empty cluster, or move its files away`,
    )
  }

  #loss(whole: StoredBackup | undefined): Failure | undefined {
    if (this.#lost.length === 0) return undefined
    const lost = `${this.#lost[0]}${this.#lost.length > 1 ? ' and more' : ''}`
    const kept = whole === undefined ? '' : `. Until then, ${whole.name} from before the damage stays`
    const message = `the backup lacks ${lost}, which a disk has damaged: set or delete what \`troupe repair\` lists${kept}`
    return { code: 'DATA_DAMAGED', message }
  }

  #isAbandoned(name: string): boolean {
    const { cluster, inherited, number } = this.#record.value
    const begun = readName(name)
    if (begun === undefined) return false
    if (begun.cluster === cluster) return begun.number < number
    return inherited.some((earlier) => earlier.cluster === begun.cluster)
  }

  async *#chunks(): AsyncGenerator<Uint8Array> {
    const { driver, archive, signal } = this.#ports
    const { members } = await driver.status({ signal })
    const without = members.filter((member) => !isServing(member)).map(({ node }) => node)
    const encoder = new BackupEncoder()
    yield TITLE
    for await (const block of driver.backups.blocksOnce({ signal, without })) {
      if (block.type === 'ending') this.#lost = block.lost ?? []
      yield encoder.encode(block)
    }
    // Another cluster may have come first meanwhile.
    this.#conflictIn(await historyOf(archive))
  }

  /** Deletes the oldest backups. In a conflict, the inherited ones stay, because their cluster may still run. */
  async #prune(before: readonly StoredBackup[], keep: number, isContested: boolean): Promise<void> {
    const { archive, signal } = this.#ports
    const own = before.filter(({ cluster }) => !isContested || cluster === this.#record.value.cluster)
    for (const { name } of own.slice(keep - 1).reverse()) if (!signal.aborted) await archive.remove(name)
  }

  #warn(failure: Failure): Failure {
    this.#ports.log.add({ level: 'warn', module: 'backup', ...failure })
    return failure
  }
}

function asLast(backup: StoredBackup | undefined): LastBackup | undefined {
  return backup && { name: backup.name, bytes: backup.bytes, savedAt: backup.savedAt }
}
