/** Implements `Peers` for two threads over a channel: each thread is a program to the other. */

import { clearTimeout, setTimeout } from 'node:timers'
import { ByteReader, ByteWriter } from '../../base/binary/bytes.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Membership, Peer, PeerHandler, Peers } from '../../contract/contract.ts'
import type { Channel } from '../../native/format/wire/channel.ts'

/** The size from which on a frame gets no further messages. */
const FULL_BYTES = 2 ** 20
/** The pause before a frame is sent again, when the other thread has too many unread bytes. */
const RETRY_MS: Millis = 1

/** The peers of one thread. Both threads join once. The first frame of each has the bytes with which it joined. */
export class ThreadPeers implements Peers {
  readonly #channel: Channel

  constructor(channel: Channel) {
    this.#channel = channel
  }

  join(id: string, info: Uint8Array, handler: PeerHandler): Membership {
    const channel = this.#channel
    let peer: Peer | undefined
    const outbox = new Outbox(channel, () => peer !== undefined && handler.hasRoom(peer))
    let refuse: (reason: unknown) => void = () => {}
    const ready = new Promise<void>((resolve, reject) => {
      refuse = reject
      channel.onFrame((frame) => {
        if (peer === undefined) {
          peer = { id, info: frame, send: (bytes) => outbox.send(bytes) }
          handler.joined(peer)
          resolve()
        } else for (const reader = new ByteReader(frame); reader.remaining > 0;) handler.received(peer, reader.blob())
      })
    })
    ready.catch(() => undefined)
    channel.send(info)
    const leave = (): void => {
      outbox.close()
      channel.close()
      refuse(new TroupeError('CLOSED', 'the actor ended before its thread was ready: start the actor again'))
    }
    return { id, ready, leave }
  }
}

/** Sends all messages of a turn of the event loop in one frame. */
class Outbox {
  readonly #channel: Channel
  readonly #hasRoom: () => void
  readonly #onTurn = (): void => this.#sendFrame(this.#writer.copy())
  readonly #writer = new ByteWriter()
  /** Whether a frame waits until the other thread has room. */
  #isBlocked = false
  /** Whether `send` has returned false since a frame left. */
  #hasRefused = false
  #retry: NodeJS.Timeout | undefined = undefined

  constructor(channel: Channel, hasRoom: () => void) {
    this.#channel = channel
    this.#hasRoom = hasRoom
  }

  send(bytes: Uint8Array): boolean {
    const { length } = this.#writer
    if (this.#isBlocked || length >= FULL_BYTES) {
      this.#hasRefused = true
      return false
    }
    if (length === 0) queueMicrotask(this.#onTurn)
    this.#writer.blob(bytes)
    return true
  }

  close(): void {
    clearTimeout(this.#retry)
  }

  #sendFrame(frame: Uint8Array): void {
    this.#isBlocked = !this.#channel.send(frame)
    if (this.#isBlocked) {
      this.#retry = setTimeout(() => this.#sendFrame(frame), RETRY_MS)
      return
    }
    if (!this.#hasRefused) return
    this.#hasRefused = false
    this.#hasRoom()
  }
}
