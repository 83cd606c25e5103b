/** Encodes names as PostgreSQL gets them. */

const ENCODER = new TextEncoder()
/** The longest topic of a notification, which may have 8000 bytes in all. */
const TOPIC_LENGTH = 1000

/** Encodes a name as bytes, because PostgreSQL allows the character `\0` only there. */
export function bytesOf(text: string): Uint8Array {
  return ENCODER.encode(text)
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
}

/** Returns the topic of notifications about the map, lock or queue with this name. */
export function topicOf(kind: 'map' | 'lock' | 'queue' | 'consumers' | 'room', name: string): string {
  return `${kind} ${name.replaceAll('\0', '')}`.slice(0, TOPIC_LENGTH)
}
