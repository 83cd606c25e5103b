/** Sends the changes of a node's eventually consistent maps to the programs that watch them. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { Ring } from '../../../../base/collection/ring.ts'
import { fallenBehind, type KeyChange, WATCH_LIMIT_BYTES } from '../../../../contract/model/eventual/change-feed.ts'
import { readWatchedKeys, writeKeyChange } from '../../../format/wire/eventual.ts'
import { REPLY, type Request } from '../../../format/wire/request.ts'
import type { Watchers } from '../../protocol/eventual/watchers.ts'
import { refusalOf } from '../stream/refusal.ts'
import type { Source, Stream } from '../stream/source.ts'

/** An estimate of the memory of a waiting event, without its bytes. */
const EVENT_BYTES = 128

export class WatchStreams {
  readonly #watchers: Watchers
  readonly #schedule: () => void
  readonly #streams = new Set<WatchStream>()
  readonly #writer = new ByteWriter()

  /** @param schedule asks for the replies to be sent at the end of this turn of the event loop */
  constructor(watchers: Watchers, schedule: () => void) {
    this.#watchers = watchers
    this.#schedule = schedule
  }

  open(source: Source, { id, bytes }: Request): void {
    const changed = (change: KeyChange): void => {
      writeKeyChange(this.#writer, change)
      stream.send(this.#writer.lend())
      this.#schedule()
    }
    const leave = this.#watchers.add({ ...readWatchedKeys(new ByteReader(bytes)), changed })
    const stream = new WatchStream(source, id, () => {
      this.#streams.delete(stream)
      leave()
    })
    this.#streams.add(stream)
    source.open(id, stream)
    stream.send(NO_BYTES)
  }

  /** Ends all watches with a refusal. */
  end(refusal: Uint8Array): void {
    for (const stream of this.#streams) {
      stream.end(refusal)
      this.#schedule()
    }
  }
}

/** A replica cannot read its changes again, so they wait here while the connection has no room. */
class WatchStream implements Stream {
  readonly #source: Source
  readonly #id: number
  readonly #leave: () => void
  readonly #held = new Ring<Uint8Array>(Number.POSITIVE_INFINITY)
  #bytes = 0

  constructor(source: Source, id: number, leave: () => void) {
    this.#source = source
    this.#id = id
    this.#leave = leave
  }

  /** The bytes are valid only during the call. */
  send(event: Uint8Array): void {
    if (this.#held.length === 0 && !this.#source.isCongested) {
      this.#source.reply(this.#id, REPLY.event, event)
      return
    }
    this.#held.push(event.slice())
    this.#bytes += event.length + EVENT_BYTES
    if (this.#bytes > WATCH_LIMIT_BYTES) this.end(refusalOf(fallenBehind()))
  }

  /** The program limits its own buffer, and gives no credit. */
  credit(): void {}

  resume(): void {
    while (!this.#source.isCongested) {
      const event = this.#held.shift()
      if (event === undefined) return
      this.#bytes -= event.length + EVENT_BYTES
      this.#source.reply(this.#id, REPLY.event, event)
    }
  }

  end(refusal: Uint8Array): void {
    this.#source.reply(this.#id, REPLY.refused, refusal)
    this.close()
  }

  close(): void {
    this.#source.ended(this.#id)
    this.#leave()
  }
}
