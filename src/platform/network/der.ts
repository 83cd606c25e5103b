/** Encodes values in DER, the binary format of certificates: each has a tag, a length and its content. */

const SEQUENCE = 0x30
const SET = 0x31

export type Der = Uint8Array

export function der(tag: number, ...content: readonly Uint8Array[]): Der {
  const body = Buffer.concat(content)
  return Buffer.concat([Uint8Array.of(tag), lengthOf(body.length), body])
}

export function sequence(...items: readonly Der[]): Der {
  return der(SEQUENCE, ...items)
}

export function set(...items: readonly Der[]): Der {
  return der(SET, ...items)
}

/** Encodes a positive number, whose first byte is from 1 to 127. */
export function integer(...bytes: readonly number[]): Der {
  return der(0x02, Uint8Array.from(bytes))
}

export function bits(bytes: Uint8Array, unused = 0): Der {
  return der(0x03, Uint8Array.of(unused), bytes)
}

export function octets(bytes: Uint8Array): Der {
  return der(0x04, bytes)
}

export function text(value: string): Der {
  return der(0x0c, Buffer.from(value))
}

/** Encodes the name of a standard, such as `1.2.840.10045.4.3.2`. */
export function identifier(name: string): Der {
  const [first = 0, second = 0, ...rest] = name.split('.').map(Number)
  return der(0x06, Uint8Array.from([first * 40 + second, ...rest].flatMap(base128)))
}

export function time(date: Date): Der {
  const digits = date.toISOString().replaceAll(/[-:T]|\.\d+/g, '')
  // Use the short form of a time up to the year 2049, because it has only two digits for the year.
  return date.getUTCFullYear() < 2050 ? der(0x17, Buffer.from(digits.slice(2))) : der(0x18, Buffer.from(digits))
}

function lengthOf(length: number): Uint8Array {
  if (length < 0x80) return Uint8Array.of(length)
  return length < 0x100 ? Uint8Array.of(0x81, length) : Uint8Array.of(0x82, length >> 8, length & 0xff)
}

function base128(value: number): readonly number[] {
  const digits = [value & 0x7f]
  for (let rest = value >> 7; rest > 0; rest >>= 7) digits.unshift((rest & 0x7f) | 0x80)
  return digits
}
