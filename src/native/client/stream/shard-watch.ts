/** The watch of one shard. If its node cannot continue it, it is opened at another one, from its last position. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { decodeChanges, type MapChange } from '../../format/command/change.ts'
import { OPERATION, readWatchEvent, writeWatchRequest } from '../../format/wire/request.ts'
import type { Router } from '../route/router.ts'
import type { WatchPart } from './layout.ts'
import { ShardStream, type StreamHandler } from './shard-stream.ts'

/** The revision that means "from now on" in a request for a watch. */
const NOW = 0
/** The revision before all changes: revisions are microseconds since 1970. */
const BEGINNING = 1

/** Changes that arrived together from one shard. */
export interface Chunk {
  readonly from: ShardWatch
  readonly changes: readonly MapChange[]
  readonly bytes: number
  /** For a chunk without changes: the revision up to which earlier chunks have all changes of the part. */
  through?: number
}

export interface ShardWatchHandler {
  /** Called each time the watch is opened. It then reports all changes after its position. */
  opened(from: ShardWatch): void
  changed(chunk: Chunk): void
  /** Called when the shard has reported the watch's position, without changes. */
  progressed(from: ShardWatch): void
  /** Called when the watch has ended, because the cluster has dropped its next changes. */
  compacted(from: ShardWatch): void
  /**
   * Called when the shard has given away some of the keys. Returns whether other watches take the place of this one.
   */
  moved(from: ShardWatch): boolean
  /** Called when the shard has too many watches, or has migrated. The watch tries again, unless this function ends it. */
  refused(from: ShardWatch, refusal: TroupeError): void
}

export class ShardWatch implements StreamHandler {
  readonly part: WatchPart
  /** How many bytes of changes may wait here for the consumer. */
  readonly #roomBytes: number
  readonly #stream: ShardStream
  readonly #handler: ShardWatchHandler
  /** All changes up to this revision have arrived; undefined until the watch was open. */
  #through: number | undefined
  #untaken = 0
  #wasOpen = false

  constructor(part: WatchPart, roomBytes: number, router: Router, handler: ShardWatchHandler) {
    this.part = part
    this.#roomBytes = roomBytes
    this.#stream = new ShardStream({ operation: OPERATION.watch, shard: part.shard }, router, this)
    this.#handler = handler
    this.#through = part.after
  }

  /** The revision after which the watch goes on; undefined for a watch from now on that was not open yet. */
  get position(): number | undefined {
    return this.#through
  }

  /** The watch's position; 0 before it was open. */
  get through(): number {
    return this.#through ?? 0
  }

  /** Whether the shard has accepted the watch. Before that, its position may be a revision of another shard. */
  get wasOpen(): boolean {
    return this.#wasOpen
  }

  begin(): void {
    this.#stream.begin()
  }

  encode(writer: ByteWriter): void {
    const revision = this.#through === undefined ? NOW : Math.max(BEGINNING, this.#through)
    const creditBytes = Math.max(0, this.#roomBytes - this.#untaken)
    writeWatchRequest(writer, { ...this.part, revision, creditBytes })
  }

  event(bytes: Uint8Array): void {
    const { type, through, changes } = readWatchEvent(new ByteReader(bytes))
    if (type === 'compacted') {
      this.end()
      this.#handler.compacted(this)
      return
    }
    if (type === 'moved') {
      if (this.#through !== undefined) this.#through = Math.max(this.#through, through)
      // Only the old shard knows the changes before a move. It refuses the watch, with no revision, once it has sent them.
      if (through !== 0 || !this.#handler.moved(this)) this.#stream.moved()
      return
    }
    this.#through = Math.max(this.through, through)
    if (type === 'standing') {
      this.#wasOpen = true
      this.#handler.opened(this)
    } else if (changes.length === 0) this.#handler.progressed(this)
    if (changes.length === 0) return
    this.#untaken += changes.length
    this.#handler.changed({ from: this, changes: decodeChanges(changes), bytes: changes.length })
  }

  lost(refusal?: TroupeError): void {
    if (isTroupeError(refusal, 'OVERLOADED', 'MIGRATED')) this.#handler.refused(this, refusal)
  }

  /** Asks the shard for the watch's position. The shard answers if the watch is up to date. */
  askProgress(): void {
    this.#stream.answer()
  }

  /** Gives the node credit for a chunk that the consumer has taken. */
  taken(chunk: Chunk): void {
    this.#untaken -= chunk.bytes
    this.#stream.credit(chunk.bytes)
  }

  end(): void {
    this.#stream.end()
  }
}
