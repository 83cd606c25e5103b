/** Writes to a socket without the bookkeeping of a writable stream. */

import { writeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { RUNTIME } from '../system/runtime.ts'

/** The part of Node's socket that has the file descriptor. Node does not document it, and Windows has none. */
interface WithHandle {
  readonly _handle?: { readonly fd?: unknown } | null
}

/**
 * Gives the operating system as many bytes as it takes at once, and returns their number. The caller writes the rest
 * with `socket.write`, which waits for room and reports errors.
 *
 * `socket.write` creates a native request and plans a callback for each call, even if nothing has to wait.
 *
 * @param socket is not encrypted
 */
export function writeDirectly(socket: Socket, bytes: Uint8Array, length: number): number {
  const fd = RUNTIME === 'Node' ? (socket as WithHandle)._handle?.fd : undefined
  if (typeof fd !== 'number' || fd < 0 || !socket.writable || socket.writableLength > 0) return 0
  try {
    return writeSync(fd, bytes, 0, length)
  } catch {
    // The socket has no room, or the connection is lost.
    return 0
  }
}
