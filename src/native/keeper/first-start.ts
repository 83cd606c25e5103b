/**
 * Restores the newest backup into a new cluster. Closed shards grant no lock, so the member with the first name does the
 * work. If two nodes believe that they are this member, the epochs of the restoration stop one of them.
 */

import { defined } from '../../base/argument.ts'
import { LinePace, type Pauses, pauseLength } from '../../base/backoff.ts'
import { dateAt } from '../../base/calendar/date.ts'
import { ignoreConflict, ignoring, isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { pause, pauseUnlessAborted } from '../../call/pause.ts'
import { describeProgress, type RestoreProgress } from '../../contract/model/backup.ts'
import { changesIn, foldersIn } from './changes.ts'
import { type Listing, leadsPast, listingOf, refuseContested, type StoredBackup } from './history.ts'
import type { KeeperPorts } from './marks.ts'
import { latestIn } from './origin.ts'
import { OtherOwner, type Ownership } from './ownership.ts'
import { type Failure, failureOf, type PastBackup, WAITS } from './ports.ts'
import { SharedRecord } from './record.ts'

const POLL_MS: Millis = 100
const ANSWER_MS: Millis = 2000
const LOG_MS: Millis = 5000
const RETRIES: Pauses = { firstMs: 1000, longestMs: 15_000 }
/** A target that takes no writes must not prevent the restore. The first backup reports it. */
const ignoreUnwritable = ignoring('FULL', 'FORBIDDEN', 'DIRECTORY_UNUSABLE', 'UNREACHABLE', 'OVERLOADED', 'TIMEOUT')

/** Executes the logs after a backup: see `continued` in `native/replay/as-of.ts`. */
export type Replay = (
  backup: StoredBackup,
  until: WallMillis,
  onProgress: (doneBytes: number, totalBytes: number) => void,
) => Promise<PastBackup | 'damaged' | 'later'>

export class FirstStart {
  readonly #replay: Replay
  readonly #ports: KeeperPorts
  readonly #ownership: Ownership | undefined
  /** How often the present attempt has begun to read its backup. The first reading checks it, and the second loads it. */
  #readings = 0
  #failure: Failure | undefined
  /** When the log gets the first line about the progress. A short restore needs none. */
  #logAt: Millis | undefined
  readonly #paces = new Map<RestoreProgress['step'], LinePace>()

  /** @param ownership undefined for a copy, which never owns the target */
  constructor(ports: KeeperPorts, ownership: Ownership | undefined, replay: Replay) {
    this.#replay = replay
    this.#ports = ports
    this.#ownership = ownership
  }

  /** Resolves when the node may serve, or when the signal has aborted. */
  async run(): Promise<void> {
    const { signal } = this.#ports
    for (let failures = 0; !signal.aborted;) {
      try {
        if (await this.#isOver()) return this.#ports.publish({ isRestoring: false })
        await pauseUnlessAborted(this.#ports, POLL_MS, signal)
      } catch (error) {
        if (!signal.aborted && !isTroupeError(error, 'FENCED')) this.#report(failureOf(error))
        this.#readings = 0
        // The restore must follow the end of the owner soon.
        if (error instanceof OtherOwner) failures = 0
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
      this.#publish(answers[first]?.failure, answers[first]?.progress)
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
    const { archive, signal } = this.#ports
    const onWait = (): void => this.#advance({ step: 'waiting', doneBytes: 0, totalBytes: 0 }, this.#failure)
    const { history, owners } = await (this.#ownership?.vacancy(cluster, { signal, onWait }) ?? listingOf(archive))
    const isOwn = history.length === 0 || history.some((backup) => backup.cluster === cluster)
    if (content === 'nothing' && isOwn) return
    const admit = (listing: Listing): void => {
      if (listing.history[0]?.name !== history[0]?.name) throw outdated(archive.target)
      refuseContested(listing, archive.target)
    }
    const changes = await this.#countChanges(history[0])
    let endRenewals: (() => void) | undefined
    // The claim follows the check, so a cluster that cannot read the backup leaves the target as it is.
    const claim = async (): Promise<void> => {
      await this.#ownership?.claim(cluster, { signal, admit }).catch(ignoreUnwritable)
      // The owner may have come back for a while during the replay.
      if ((await this.#countChanges(history[0])) !== changes) throw outdated(archive.target)
      this.#ports.marks.settle('original')
      endRenewals ??= this.#ownership?.keep(cluster)
    }
    try {
      const latest = latestIn(await archive.list())
      let damaged: StoredBackup | undefined
      for (const [at, backup] of history.entries()) {
        refuseContested({ history: history.slice(at), owners: at === 0 ? owners : [] }, archive.target)
        const isOnLine = latest.history.some(({ name }) => name === backup.name)
        const result = isOnLine ? await this.#tryToRestore(backup, { until: latest.until, damaged }, claim) : 'later'
        if (result === 'restored') return
        if (result === 'damaged') damaged ??= backup
      }
    } finally {
      endRenewals?.()
    }
    throw new TroupeError('DATA_DAMAGED', `${archive.target} has no undamaged backup: copy a good one there`)
  }

  /** Counts the files that continue a backup. A copy runs beside the owner, and so ignores new ones. */
  async #countChanges(backup: StoredBackup | undefined): Promise<number> {
    const { archive } = this.#ports
    if (backup === undefined || this.#ownership === undefined) return 0
    const folders = (await foldersIn(archive)).filter(({ number }) => number >= backup.number)
    const { pieces, copies } = await changesIn(archive, folders)
    return pieces.length + copies.length
  }

  /** A restoration sets the marks of conversions after it has opened the shards. Its node may have died in between. */
  async #complete(): Promise<void> {
    const { driver, archive, signal } = this.#ports
    const { ancestor, number, failures } = await new SharedRecord(driver).read({ signal })
    if (ancestor === undefined || failures > 0) return
    const { history, until } = latestIn(await archive.list())
    const restored = history.find((one) => one.cluster === ancestor && one.number <= number)
    if (restored !== undefined) await this.#tryToRestore(restored, { until }).catch(ignoreConflict)
  }

  /** An older backup stands in only for a damaged one, and only if its pieces lead past that. All else would lose writes. */
  async #tryToRestore(
    backup: StoredBackup,
    { until, damaged }: { readonly until: WallMillis; readonly damaged?: StoredBackup | undefined },
    afterCheck?: () => Promise<void>,
  ): Promise<'restored' | 'damaged' | 'later'> {
    const { archive, log } = this.#ports
    const name = `${backup.name} in ${archive.target}`
    this.#readings = 0
    const onProgress = (doneBytes: number, totalBytes: number): void =>
      this.#advance({ step: 'replaying', doneBytes, totalBytes }, this.#failure)
    const past = await this.#replay(backup, until, onProgress)
    const refuse = (): 'damaged' => {
      const message = `${name} is cut off or damaged, so the cluster tries the backup before it: check that storage`
      log.add({ level: 'error', module: 'backup', code: 'DATA_DAMAGED', message })
      return 'damaged'
    }
    if (typeof past === 'string') return past === 'damaged' ? refuse() : past
    try {
      if (damaged !== undefined && !leadsPast(backup, past.at, damaged)) throw lacking(archive.target, damaged, past.at)
      await this.#load(past, afterCheck)
    } catch (error) {
      if (this.#readings !== 1 || !isTroupeError(error, 'DATA_DAMAGED', 'INVALID_ARGUMENT')) throw error
      return refuse()
    } finally {
      await past.close()
    }
    const message = `this new cluster has restored ${name}, as of ${dateAt(past.at).toISOString()}`
    log.add({ level: 'info', module: 'backup', code: 'RESTORED', message })
    return 'restored'
  }

  /** Goes on after a call without an answer. Otherwise a busy cluster would repeat the whole replay, and might never end. */
  async #load(past: PastBackup, afterCheck?: () => Promise<void>): Promise<unknown> {
    const { driver, signal } = this.#ports
    for (let failures = 0; ; this.#readings = 0) {
      try {
        return await driver.backups.restore(() => this.#read(past, afterCheck), { signal })
      } catch (error) {
        if (signal.aborted || !isTroupeError(error, ...WAITS)) throw error
        this.#report(failureOf(error))
        await pause(this.#ports, pauseLength(RETRIES, failures++), signal)
      }
    }
  }

  async *#read(backup: PastBackup, afterCheck?: () => Promise<void>): AsyncGenerator<Uint8Array> {
    const step = ++this.#readings === 1 ? 'checking' : 'loading'
    let doneBytes = 0
    for await (const chunk of backup.read()) {
      this.#advance({ step, doneBytes: Math.min(doneBytes, backup.bytes), totalBytes: backup.bytes }, undefined)
      yield chunk
      doneBytes += chunk.length
    }
    if (step === 'checking') await afterCheck?.()
  }

  #advance(progress: RestoreProgress, failure: Failure | undefined): void {
    const { clock, log } = this.#ports
    this.#publish(failure, progress)
    this.#logAt ??= clock.now() + LOG_MS
    if (failure !== undefined || clock.now() < this.#logAt) return
    if (!this.#paces.getOrInsertComputed(progress.step, () => new LinePace()).admits(clock.now())) return
    log.add({ level: 'info', module: 'backup', code: 'RESTORING', message: describeProgress(progress) })
  }

  #report({ code, message }: Failure): void {
    if (code === 'WRONG_CLUSTER' && message === this.#failure?.message) return
    this.#ports.log.add({
      level: 'error',
      module: 'backup',
      code,
      message: `the restoration has failed, and will be repeated: ${message}`,
    })
    // The load may wait for a member that is down. A published failure would end `open`, and so the other members too.
    if (this.#readings < 2 || !WAITS.includes(code)) this.#publish({ code, message })
  }

  #publish(failure: Failure | undefined, progress?: RestoreProgress): void {
    this.#failure = failure
    this.#ports.publish({ isRestoring: true, ...defined({ failure, progress }) })
  }
}

function outdated(target: string): TroupeError {
  return new TroupeError('FENCED', `${target} has got newer data, so the restore begins again`)
}

function lacking(target: string, damaged: StoredBackup, at: WallMillis): TroupeError {
  const problem = `${damaged.name} in ${target} is damaged, and the backup before it ends at ${dateAt(at).toISOString()}`
  return new TroupeError(
    'DATA_DAMAGED',
    `${problem}: copy a good one there, or delete the damaged one to accept the loss`,
  )
}
