/**
 * Loads a snapshot or an image into a machine, a little in each turn of the event loop, so that a large one does not
 * block the node.
 */

import type { TroupeError } from '../../../../base/error.ts'
import { catchDiskError } from '../../host/catch-disk-error.ts'
import type { StoredSnapshot } from '../../host/log-device.ts'
import type { Restoration } from '../../machine/machine.ts'
import type { LogPosition } from '../../protocol/core.ts'

export interface RestorerPorts {
  /** Runs a task in a later turn of the event loop. */
  defer(task: () => void): void
  /** Called when the machine has the state of the snapshot. */
  restored(position: LogPosition): void
  /** Called when the disk cannot read the snapshot, or has damaged it. */
  unreadable(error: TroupeError): void
  /** Called when the machine cannot read the snapshot, although its bytes are undamaged. */
  failed(error: unknown): void
}

/**
 * How many bytes of its snapshot a group reads in a turn of the event loop, which takes 1 to 2 ms. When a node starts,
 * all its groups do so in each turn.
 */
const TURN_BYTES = 256 * 1024
const READ_BYTES = 64 * 1024

export class Restorer {
  readonly #snapshot: StoredSnapshot
  readonly #restoration: Restoration
  readonly #ports: RestorerPorts
  readonly #buffer: Uint8Array
  #at = 0
  #isOver = false

  /** Starts to load a snapshot, and closes its file at the end. */
  constructor(snapshot: StoredSnapshot, restoration: Restoration, ports: RestorerPorts) {
    this.#snapshot = snapshot
    this.#buffer = new Uint8Array(Math.min(snapshot.bytes, READ_BYTES))
    this.#restoration = restoration
    this.#ports = ports
    ports.defer(() => this.#step())
  }

  /** Stops loading the snapshot. The machine keeps its old state. */
  cancel(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#snapshot.close()
  }

  #step(): void {
    if (this.#isOver) return
    const { bytes, header } = this.#snapshot
    const end = Math.min(bytes, this.#at + TURN_BYTES)
    while (this.#at < end) {
      const chunk = this.#read(Math.min(READ_BYTES, end - this.#at))
      if (chunk === undefined || !this.#load(() => this.#restoration.push(chunk))) return
      this.#at += chunk.length
    }
    if (this.#at < bytes) {
      const next = (): void => this.#ports.defer(() => this.#step())
      if (this.#snapshot.fetch === undefined) next()
      else this.#snapshot.fetch(this.#at, TURN_BYTES, next)
      return
    }
    if (!this.#load(() => this.#restoration.finish())) return
    this.cancel()
    this.#ports.restored(header.position)
  }

  #read(length: number): Uint8Array | undefined {
    let chunk: Uint8Array | undefined
    const error = catchDiskError(() => {
      chunk = this.#snapshot.read(this.#at, length, this.#buffer)
    })
    if (error !== undefined) this.#ports.unreadable(error)
    return chunk
  }

  #load(part: () => void): boolean {
    try {
      part()
      return true
    } catch (error) {
      this.cancel()
      this.#ports.failed(error)
      return false
    }
  }
}
