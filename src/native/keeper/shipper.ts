/**
 * Runs on each node. One of them ships the logs to the target, and the others watch how far behind it is.
 * See docs/decisions/0147-the-logs-follow-the-backups.md.
 */

import { ByteReader } from '../../base/binary/bytes.ts'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { Moment } from '../client/backup/format.ts'
import { BatchReader, readNamed } from '../format/command/batch.ts'
import { positionIn, sumOf, type TailPosition } from '../format/wire/tail.ts'
import { changesIn } from './changes.ts'
import { continues, endShipment, storePiece } from './piece.ts'
import { type BackupPorts, failureOf, WAITS } from './ports.ts'
import { SharedRecord } from './record.ts'
import { type Shipment, ShipmentRecord } from './shipment.ts'

/** The time from one moment to the next. The shipper begins a piece after so many of these steps. */
const [STEP_MS, STEPS_OF_PIECE] = [1000, 3]
/** How long the logs may stand still for a moment: at first, and after failures. */
export const PAUSE_MS = { least: 50, most: 1000 } as const
/** A cluster whose pauses take longer, such as one with a distant node, has only one moment in each piece. */
const BRIEF_MS: Millis = 10
/** Another node takes over when the record has stood still for so long, although the logs have grown. */
const STALL_MS: Millis = 3900
/** For how long the shipper keeps the others from repeating a slow upload. */
const UPLOAD_MS: Millis = 30_000
/** How many moments wait for a target that is away. Then every second one is dropped. */
const MOST_MOMENTS = 256

export class Shipper {
  readonly #ports: BackupPorts
  readonly #record: ShipmentRecord
  readonly #mayWrite: () => boolean
  /** The sums of positions that the target lacks, and when this node first saw them. */
  #unshipped: { readonly sum: number; readonly seenAt: Millis }[] = []
  /** The sum at which the only new command was the one that wrote the record. */
  #idleSum = -1
  #watched: { readonly revision: bigint; readonly shipment?: Shipment | undefined; readonly since: Millis } = {
    revision: -1n,
    since: 0,
  }
  #moments: Moment[] = []
  #pauseMs: Millis = PAUSE_MS.least
  /** How long it took to find the last moment. */
  #pausedMs: Millis = 0
  /** The steps since the last piece was begun. */
  #steps = STEPS_OF_PIECE
  #upload: { readonly begunAt: Millis; readonly ended: Promise<void> } | undefined
  #isFailing = false
  #hasChecked = false

  /** @param mayWrite whether the cluster owns the target */
  constructor(ports: BackupPorts, mayWrite: () => boolean) {
    this.#ports = ports
    this.#record = new ShipmentRecord(ports.driver, ports.archive.target)
    this.#mayWrite = mayWrite
  }

  /** The shipment that `behindMs` is about. */
  get shipment(): Shipment | undefined {
    return this.#watched.shipment
  }

  /** For how long this node has known of a write that the target lacks, or could not rule one out. */
  get behindMs(): Millis {
    const now = this.#ports.clock.now()
    return now - (this.#unshipped[0]?.seenAt ?? now)
  }

  /** Resolves when the signal has aborted. */
  async run(): Promise<void> {
    const { clock, signal, driver } = this.#ports
    while (!signal.aborted) {
      const nextAt = clock.now() + STEP_MS
      // A cluster that answers no reads has findings of its own.
      if (driver.backups.tails().areKnown) await this.#step({ signal, timeout: 2 * STEP_MS }).catch(() => {})
      await pauseUnlessAborted(this.#ports, nextAt - clock.now(), signal)
    }
    await this.#upload?.ended
  }

  async #step(options: CallOptions): Promise<void> {
    const { clock, node } = this.#ports
    const { shipment, revision } = await this.#record.read(options)
    if (shipment?.series !== this.shipment?.series) [this.#unshipped, this.#moments] = [[], []]
    if (revision !== this.#watched.revision) {
      this.#watched = { revision, shipment, since: clock.now() }
      this.#ports.shipped(shipment?.positions)
    }
    this.#steps++
    if (shipment === undefined) return
    const shipped = sumOf(shipment.positions)
    this.#unshipped = this.#unshipped.filter(({ sum }) => sum > shipped)
    this.#moments = this.#moments.filter(({ positions }) => sumOf(positions) > shipped)
    const askedAt = clock.now()
    const positions = await this.#look(shipment, options)
    if (positions === undefined) return
    const lookedMs = clock.now() - askedAt
    if (this.#unshipped.length < MOST_MOMENTS) this.#unshipped.push({ sum: sumOf(positions), seenAt: clock.now() })
    const stalledMs = Math.min(this.behindMs, clock.now() - this.#watched.since)
    if (!this.#mayWrite() || (shipment.shipper !== node && stalledMs < STALL_MS)) return
    const isSlow = stalledMs >= STALL_MS / 2 && clock.now() - (this.#upload?.begunAt ?? -Infinity) < UPLOAD_MS
    const claim = (now: Shipment | undefined) =>
      now?.shipper === shipment.shipper ? { ...now, shipper: node } : undefined
    if (shipment.shipper !== node || (isSlow && !this.#isFailing)) await this.#record.change(claim, options)
    const isNew = sumOf(positions) !== sumOf(this.#moments.at(-1)?.positions ?? [])
    const isDue =
      this.#pausedMs < BRIEF_MS ||
      this.#steps % STEPS_OF_PIECE === 0 ||
      (this.#moments.length === 0 && this.#steps > STEPS_OF_PIECE)
    if (isNew && isDue) await this.#addMoment(lookedMs, options)
    if (this.#upload !== undefined || this.#steps < STEPS_OF_PIECE || this.#moments.length === 0) return
    this.#steps = 0
    this.#upload = { begunAt: clock.now(), ended: this.#ship().finally(() => (this.#upload = undefined)) }
  }

  /** Resolves with the positions of the logs, unless there is nothing that can be shipped. */
  async #look(shipment: Shipment, options: CallOptions): Promise<readonly TailPosition[] | undefined> {
    const { clock, driver } = this.#ports
    const tails = driver.backups.tails()
    const positions = await tails.look(options).catch(() => undefined)
    if (positions === undefined || !(await continues(this.#ports, shipment, positions))) {
      // While one shard gives no answer, the others may take writes that nobody ships.
      this.#unshipped[0] ??= { sum: sumOf(shipment.positions) + 1, seenAt: clock.now() }
      return undefined
    }
    if (!(await this.#isIdle(shipment, positions, options))) return positions
    this.#unshipped = []
    return undefined
  }

  /** The record was written after its positions. So if the logs have one more command, that is the one. */
  async #isIdle(shipment: Shipment, positions: readonly TailPosition[], options: CallOptions): Promise<boolean> {
    const sum = sumOf(positions)
    if (sum !== sumOf(shipment.positions) + 1) return false
    if (sum === this.#idleSum) return true
    const tails = this.#ports.driver.backups.tails()
    try {
      for (const end of positions)
        for await (const run of tails.entries(positionIn(shipment.positions, end.shard), end, options)) {
          const entry = new ByteReader(run, 4).blob()
          if (new BatchReader(readNamed(entry)?.batch ?? entry).count === 1) this.#idleSum = sum
        }
    } catch (error) {
      if (!isTroupeError(error, 'COMPACTED')) throw error
    }
    return sum === this.#idleSum
  }

  /** @param lookedMs how long all leaders have just needed to answer. A pause that is too short only delays writes. */
  async #addMoment(lookedMs: Millis, options: CallOptions): Promise<void> {
    const { clock, driver } = this.#ports
    const limit = Math.ceil(Math.min(Math.max(this.#pauseMs, 3 * lookedMs, PAUSE_MS.least), PAUSE_MS.most))
    const begunAt = clock.now()
    const moment = await driver.backups.tails().moment(limit, options)
    this.#pausedMs = clock.now() - begunAt
    this.#pauseMs = moment === undefined ? 4 * limit : 0.9 * limit
    if (moment === undefined) return
    if (this.#moments.length >= MOST_MOMENTS) this.#moments = this.#moments.filter((_, at) => at % 2 === 0)
    this.#moments.push(moment)
  }

  async #ship(): Promise<void> {
    const { log, signal } = this.#ports
    try {
      if (!this.#hasChecked) await this.#check()
      const { shipment } = await this.#record.read({ signal })
      if (shipment !== undefined) await storePiece(this.#ports, shipment, [...this.#moments])
      this.#isFailing = false
    } catch (error) {
      if (isTroupeError(error, 'COMPACTED')) this.#moments = []
      if (signal.aborted || isTroupeError(error, 'COMPACTED', 'NO_QUORUM', 'OUTCOME_UNKNOWN')) return
      const { code, message } = failureOf(error)
      const report = { module: 'backup', code, message: `the target lacks the latest writes: ${message}` } as const
      if (!this.#isFailing) log.add({ level: WAITS.includes(code) ? 'warn' : 'error', ...report })
      this.#isFailing = true
    }
  }

  /** A cluster that has lost data, as in a recovery, finds pieces that begin after its own record. */
  async #check(): Promise<void> {
    const { driver, archive, signal } = this.#ports
    const { pieces } = await changesIn(archive, [await new SharedRecord(driver).read({ signal })])
    const { shipment } = await this.#record.read({ signal })
    if (pieces.some(({ series, from }) => series === shipment?.series && from > sumOf(shipment.positions)) && shipment)
      await endShipment(this.#ports, shipment, `${archive.target} has changes that this cluster has lost`)
    this.#hasChecked = true
  }
}
