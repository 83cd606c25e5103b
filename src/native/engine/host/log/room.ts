/** Lets a log on a disk with a reserve wait for room, and give room back. */

import { catchLackOfRoom } from '../disk-full.ts'
import type { LogRoom } from '../log-device.ts'
import type { Segments } from './segments.ts'

export interface RoomPorts {
  readonly segments: Segments
  /** The offset of the next batch in the current segment. */
  end(): number
  /** The size of the next batch. */
  stagedBytes(): number
  /** The size of the checkpoint with which a segment begins. */
  checkpointBytes(): number
}

export class Room implements LogRoom {
  loggedBytes = 0
  /** Whether the next batch begins a new segment, so that the current one can be freed. */
  isMoving = false
  isBlocked = false
  readonly #ports: RoomPorts

  constructor(ports: RoomPorts) {
    this.#ports = ports
  }

  get stagedBytes(): number {
    return this.#ports.stagedBytes()
  }

  get usedBytes(): number {
    const { segments } = this.#ports
    return segments.bytes - segments.current.file.size + this.#ports.end()
  }

  claim(): boolean {
    const { segments } = this.#ports
    const bytes = this.#ports.stagedBytes()
    const fits = this.#ports.end() + bytes <= segments.current.file.size
    if (this.isBlocked || (fits && !this.isMoving)) return !this.isBlocked
    const refusal = catchLackOfRoom(() => segments.provide(bytes + this.#ports.checkpointBytes()))
    if (refusal === undefined) return true
    this.isMoving = false
    this.isBlocked = !fits
    return fits
  }

  shrink(isRepeated: boolean): void {
    // Something keeps the older files, such as an uncommitted entry. Each new file would stay behind them.
    if (isRepeated && this.#ports.end() < this.usedBytes / 4) return
    this.isMoving = true
    this.#ports.segments.shrink()
  }
}
