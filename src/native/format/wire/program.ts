/**
 * The binary format in which nodes announce programs to each other and to programs, and relay the messages between
 * programs.
 *
 * Everything is an item: `[type u8, program u32, content]`. A node gives each program a number, and names it by this
 * number to programs and to other nodes. A node that relays an item replaces the number, and does not read the content.
 */

import { ByteReader, ByteWriter, malformed, putWord, wordAt } from '../../../base/binary/bytes.ts'

export const ITEM = {
  /** A message to the program that the item names, or from that program. */
  message: 1,
  /** Confirms messages of the program that gets the item; see {@link Receipt}. */
  received: 2,
  /** The program has joined the others; see {@link ProgramFacts}. */
  joined: 3,
  /**
   * The content is {@link ROUTE_LOST} if only the route to the program is lost, so that it may return by another.
   * {@link ROUTE_CHANGES} follows if the node has that route already.
   */
  left: 4,
  /** All programs that joined before the receiver have been named. */
  ready: 5,
  /**
   * From one node to another, with the sender's session in the place of the program: the programs of its earlier
   * sessions have left, and its present programs follow. The content (u8) is 1 if the receiver must answer with its own
   * session.
   */
  session: 6,
  /** From one node to another: this program of the receiver is alive. */
  alive: 7,
  /**
   * The sender has a connection with a session to the node that the content names (text). This item and the next three go
   * from one node to another.
   */
  reached: 8,
  /** That session has ended, or its connection is silent, so items for the node may be lost. */
  unreached: 9,
  /** Asks the receiver to pass an item on: `[node text, item]`. The program is its receiver at that node, or 0. */
  pass: 10,
  /** The item of `pass`, with the node from which it came. */
  passed: 11,
} as const

/** The size of an item's type and program number. */
export const ITEM_HEAD_BYTES = 5

/** The first byte in the content of `left`. */
export const ROUTE_LOST = 1
/** The second byte in the content of `left`. */
export const ROUTE_CHANGES = 1

export const MESSAGE_LIMIT_BYTES: number = 2 * 2 ** 20

export interface ProgramFacts {
  /** Programs see each other if they join under the same name. */
  readonly name: string
  readonly id: string
  /**
   * A number that grows each time the program connects again. So nodes ignore an older connection, which may be lost.
   */
  readonly attempt: number
  readonly info: Uint8Array
}

export function writeFacts(writer: ByteWriter, facts: ProgramFacts): void {
  writer.text(facts.name)
  writer.text(facts.id)
  writer.u32(facts.attempt)
  writer.blob(facts.info)
}

/** Reads the facts about a program. Copies `info`, because the facts are kept. */
export function readFacts(reader: ByteReader): ProgramFacts {
  return { name: reader.text(), id: reader.text(), attempt: reader.u32(), info: reader.blob().slice() }
}

/** `[more u32, total u53, (session u32, other u32, from u53, home text)?]` */
export interface Receipt {
  /** How many bytes of messages the sender has received since its last receipt. */
  readonly more: number
  /** How many it has received in the session. */
  readonly total: number
  readonly greeting?: Greeting | undefined
}

/** The first thing that a program sends to another one on each new route. */
export interface Greeting {
  /** The sender's number for the session. */
  readonly session: number
  /** The receiver's number for the session; 0 if the sender does not know it yet. */
  readonly other: number
  /** How many bytes of the session come before the sender's next message. */
  readonly from: number
  /** The only node that the sender can use; `''` for a client, which can move to another node. */
  readonly home: string
}

export function encodeReceipt({ more, total, greeting }: Receipt): Uint8Array {
  const writer = new ByteWriter(64)
  writer.u32(more)
  writer.u53(total)
  if (greeting !== undefined) {
    writer.u32(greeting.session)
    writer.u32(greeting.other)
    writer.u53(greeting.from)
    writer.text(greeting.home)
  }
  return writer.take()
}

export function readReceipt(item: Uint8Array): Receipt {
  const reader = new ByteReader(item, ITEM_HEAD_BYTES)
  const more = reader.u32()
  const total = reader.u53()
  if (reader.remaining === 0) return { more, total }
  const greeting = { session: reader.u32(), other: reader.u32(), from: reader.u53(), home: reader.text() }
  return { more, total, greeting }
}

export function writeHead(writer: ByteWriter, type: number, program: number): void {
  writer.u8(type)
  writer.u32(program)
}

export function programOf(item: Uint8Array): number {
  if (item.length < ITEM_HEAD_BYTES)
    throw malformed(`a message about a program must have at least ${ITEM_HEAD_BYTES} bytes, got ${item.length}`)
  return wordAt(item, 1) >>> 0
}

export function renameProgram(item: Uint8Array, program: number): void {
  putWord(item, 1, program)
}
