/** Writes one snapshot, and makes the cold blocks to which it refers durable before it. */

import { required } from '../../../../base/assert.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { blockFrameBytes } from '../../machine/shard/snapshot.ts'
import type { KeepBlock } from '../../records/cold-store.ts'
import type { ColdFiles } from '../cold/cold-files.ts'
import type { Pins } from '../cold/pins.ts'
import { catchDiskError, lacksRoom } from '../disk-error.ts'
import type { SnapshotWriter } from '../log-device.ts'
import type { Done } from '../port.ts'
import { writeBlock } from './block-list.ts'
import type { FileWriter } from './file.ts'

export class SnapshotDraft implements SnapshotWriter {
  readonly #file: FileWriter
  readonly #cold: ColdFiles | undefined
  /** Undefined unless the snapshot refers to blocks. */
  pins: Pins | undefined
  #list = new ByteWriter(0)
  #bytes = 0
  #blockBytes = 0

  constructor(file: FileWriter, cold: ColdFiles | undefined) {
    this.#file = file
    this.#cold = cold
  }

  readonly keep: KeepBlock = (block, shape) => {
    const cold = required(this.#cold, 'the files of a cold block')
    const kept = cold.describe(block, shape)
    this.pins ??= cold.newPins()
    this.pins.add(kept)
    this.#blockBytes += blockFrameBytes(shape)
    writeBlock(this.#list, { at: this.#bytes, ...kept })
  }

  write(chunk: Uint8Array): void {
    this.#bytes += chunk.length
    this.#file.write(chunk)
  }

  finish(done: Done): void {
    const { pins } = this
    if (pins === undefined) {
      this.#file.finish(done)
      return
    }
    const listBytes = this.#list.length
    this.#file.write(this.#list.lend())
    this.#list = new ByteWriter(0)
    const finished: Done = (error) => {
      // After any other error, the file may have its final name. The node stops then.
      if (error === undefined || lacksRoom(error)) pins.release()
      done(error)
    }
    required(this.#cold, 'the files of a cold block').sync((error) => {
      const failure =
        error ?? catchDiskError(() => this.#file.finish(finished, { listBytes, blockBytes: this.#blockBytes }))
      if (failure !== undefined) done(failure)
    })
  }

  abandon(): void {
    this.#file.abandon()
    this.pins?.release()
    this.pins = undefined
  }
}
