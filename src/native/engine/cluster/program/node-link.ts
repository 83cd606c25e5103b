/** The link to another node, which sends items about programs to that node and knows its programs. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { Pace } from '../../../../base/pace.ts'
import { ITEM, ITEM_HEAD_BYTES, type ProgramFacts, writeHead } from '../../../format/wire/program.ts'
import { FRAME } from '../../../format/wire/request.ts'

/** The length from which on a frame is sent before the turn of the event loop ends. */
const FRAME_BYTES = 1024 * 1024

export class NodeLink {
  readonly node: NodeId
  /** The other node's programs, by their numbers there. */
  readonly programs: Map<number, RemoteProgram> = new Map()
  /** Distinguishes single frames of the other node from bursts. */
  readonly pace: Pace = new Pace()
  /** The number of the session that this node has begun. */
  ownSession = 0
  /** The other node's session. While it is undefined, its programs are unknown, and their messages are dropped. */
  session: number | undefined
  /** The state of the link: `'broken'` once a frame was lost. Nothing is sent then until a new session begins. */
  state: 'open' | 'broken' | 'waiting' = 'open'
  readonly #send: (frame: Uint8Array) => boolean
  readonly #writer = new ByteWriter(1024)

  constructor(node: NodeId, send: (frame: Uint8Array) => boolean) {
    this.node = node
    this.#send = send
  }

  /**
   * Writes an item for the other node.
   *
   * @param to the program that gets the item, by its number at the other node; 0 for the node itself
   */
  write(to: number, item: Uint8Array): void {
    if (this.state !== 'open') return
    const writer = this.#writer
    if (writer.length > FRAME_BYTES) this.flush()
    if (writer.length === 0) writer.u8(FRAME.programs)
    writer.u32(to)
    writer.blob(item)
  }

  flush(): void {
    if (this.#writer.length === 0) return
    const frame = this.#writer.copy()
    if (this.state === 'open' && !this.#send(frame)) this.state = 'broken'
  }
}

/** A program that is connected to another node. */
export class RemoteProgram {
  /** The number by which the programs of this node know this program. */
  readonly number: number
  readonly facts: ProgramFacts
  readonly #link: NodeLink
  readonly #numberThere: number

  constructor(number: number, facts: ProgramFacts, place: { readonly link: NodeLink; readonly there: number }) {
    this.number = number
    this.facts = facts
    this.#link = place.link
    this.#numberThere = place.there
  }

  /** Tells the program's node that the program is alive. */
  vouch(): void {
    const writer = new ByteWriter(ITEM_HEAD_BYTES)
    writeHead(writer, ITEM.alive, this.#numberThere)
    this.#link.write(0, writer.take())
  }

  tell(item: Uint8Array): void {
    this.#link.write(this.#numberThere, item)
  }
}
