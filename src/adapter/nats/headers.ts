/** Writes and reads the headers of a message: those of the application as they are, and those of the driver. */

import type { MsgHdrs } from '@nats-io/transport-node'

const KEY = 'Troupe-Key'
/** The header with the id of a message whose place in the stream is not its id. */
export const ID = 'Troupe-Id'
/** The header that tells when a message was sent that the server delivered later, in milliseconds since 1970. */
export const SENT = 'Troupe-Sent'
/** The header with all headers of the application that NATS cannot carry by themselves, in JSON. */
const OTHERS = 'Troupe-Headers'

/** Matches the headers that NATS reads, or that the driver writes. */
const RESERVED = /^(nats-|troupe-(key|id|sent|headers|value)$)/i
const NAME = /^[!-9;-~]+$/
/** Matches values that arrive unchanged: the client joins lines, and trims values. */
const VALUE = /^(?:[^\s\p{Cc}](?:[^\p{Cc}]*[^\s\p{Cc}])?)?$/u

export function writeHeaders(into: MsgHdrs, key: string, headers: Readonly<Record<string, string>>): void {
  if (key !== '') into.set(KEY, isPlain(KEY, key) ? key : JSON.stringify(key))
  const others: [string, string][] = []
  for (const name in headers) {
    const value = headers[name] ?? ''
    if (!RESERVED.test(name) && isPlain(name, value)) into.set(name, value)
    else others.push([name, value])
  }
  // An assignment would lose a header with the name `__proto__`.
  if (others.length > 0) into.set(OTHERS, JSON.stringify(Object.fromEntries(others)))
}

function isPlain(name: string, value: string): boolean {
  return NAME.test(name) && VALUE.test(value) && !value.startsWith('"')
}

export function readKey(from: MsgHdrs | undefined): string {
  const key = from?.get(KEY) ?? ''
  return key.startsWith('"') ? String(parsed(key)) : key
}

/** Returns the headers of the application, also those of programs that do not use Troupe. Joins repeated ones. */
export function readHeaders(from: MsgHdrs | undefined): Readonly<Record<string, string>> {
  if (from === undefined) return {}
  const plain = Array.from(from, ([name, values]) => [name, values.join(', ')] as const)
  const headers = Object.fromEntries(plain.filter(([name]) => !RESERVED.test(name)))
  const others = from.get(OTHERS)
  return others === '' ? headers : { ...headers, ...(parsed(others) as object) }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return {}
  }
}
