/** Translates between Protocol Buffers and the objects of their JSON form. Members without a row are skipped. */

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { BODY_PARTS_LIMIT } from '../../base/limit.ts'

type Kind = 'text' | 'id' | 'fixed64' | 'integer' | 'double' | 'boolean' | (() => Message)
/** The members of a message by their numbers in Protocol Buffers. The name of a list ends in `[]`. */
export type Message = Readonly<Record<number, readonly [name: string, kind: Kind]>>

/** How deep a message may be nested. A span has six levels, and the values of its attributes may have some more. */
const MOST_LEVELS = 32

/** Throws for anything but a message of Protocol Buffers. */
export function readProtobuf(bytes: Uint8Array, message: Message): unknown {
  return readMessage(bytes, message, 0, { left: BODY_PARTS_LIMIT })
}

export function writeProtobuf(value: object, message: Message): Uint8Array {
  return writeMessage(new BinaryWriter(), value, message).finish()
}

/** How many more messages a request may have. */
interface Room {
  left: number
}

function readMessage(bytes: Uint8Array, message: Message, level: number, room: Room): unknown {
  if (room.left-- === 0) throw new RangeError(`the request must have at most ${BODY_PARTS_LIMIT} parts`)
  if (level > MOST_LEVELS) throw new RangeError(`the message must have at most ${MOST_LEVELS} levels`)
  const found: Record<string, unknown> = {}
  const reader = new BinaryReader(bytes)
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    const [name, kind] = message[number] ?? []
    if (name === undefined || kind === undefined) {
      reader.skip(type, number)
      continue
    }
    if (type !== wireTypeOf(kind)) throw new TypeError('a field has another type than in the definition of OTLP')
    const value = readValue(reader, kind, level, room)
    const list = name.endsWith('[]') ? name.slice(0, -2) : undefined
    if (list === undefined) found[name] = value
    else if (found[list] === undefined) found[list] = [value]
    else (found[list] as unknown[]).push(value)
  }
  return found
}

function readValue(reader: BinaryReader, kind: Kind, level: number, room: Room): unknown {
  if (typeof kind === 'function') return readMessage(reader.bytes(), kind(), level + 1, room)
  if (kind === 'text') return reader.string(true)
  if (kind === 'id') return reader.bytes().toHex()
  if (kind === 'boolean') return reader.bool()
  if (kind === 'double') return reader.double()
  return String(kind === 'integer' ? reader.int64() : reader.fixed64())
}

function writeMessage(writer: BinaryWriter, value: object, message: Message): BinaryWriter {
  for (const [number, [name, kind]] of Object.entries(message)) {
    const isList = name.endsWith('[]')
    const member: unknown = Reflect.get(value, isList ? name.slice(0, -2) : name)
    if (member === undefined) continue
    const items = isList ? (member as readonly unknown[]) : [member]
    const type = wireTypeOf(kind)
    // A list of numbers is packed into one field.
    if (isList && type === WireType.Bit64) {
      writer.tag(Number(number), WireType.LengthDelimited).fork()
      for (const item of items) writeValue(writer, item, kind)
      writer.join()
    } else for (const item of items) writeValue(writer.tag(Number(number), type), item, kind)
  }
  return writer
}

function writeValue(writer: BinaryWriter, value: unknown, kind: Kind): BinaryWriter {
  if (typeof kind === 'function') return writeMessage(writer.fork(), value as object, kind()).join()
  if (kind === 'text') return writer.string(value as string)
  if (kind === 'id') return writer.bytes(Uint8Array.fromHex(value as string))
  if (kind === 'boolean') return writer.bool(value as boolean)
  if (kind === 'double') return writer.double(Number(value))
  const integer = BigInt.asUintN(64, BigInt(value as string))
  return kind === 'integer' ? writer.uint64(integer) : writer.fixed64(integer)
}

function wireTypeOf(kind: Kind): WireType {
  if (kind === 'integer' || kind === 'boolean') return WireType.Varint
  return kind === 'fixed64' || kind === 'double' ? WireType.Bit64 : WireType.LengthDelimited
}
