import { Buffer } from 'node:buffer'

export function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64')
}

/** Returns bytes in a buffer of their own. Throws if the text is not base64, which `Buffer` alone would not notice. */
export function fromBase64(base64: string): Uint8Array {
  return new Uint8Array(Buffer.from(atob(base64), 'latin1'))
}
