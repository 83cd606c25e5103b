/** Writes and reads base64 without Node's `Buffer`. */

/** How many bytes one call turns into characters. A call takes only so many arguments. */
const CHUNK = 8192

export function toBase64(bytes: Uint8Array): string {
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK) text += String.fromCharCode(...bytes.subarray(at, at + CHUNK))
  return btoa(text)
}

/** Throws if the text is not base64. */
export function fromBase64(base64: string): Uint8Array {
  const text = atob(base64)
  return new Uint8Array(text.length).map((_, at) => text.charCodeAt(at))
}
