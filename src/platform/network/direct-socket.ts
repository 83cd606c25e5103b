/** Writes to a socket and reads from it without the bookkeeping of Node's streams (docs/decisions/0058). */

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

/**
 * Lets a socket emit its chunks directly.
 *
 * Node passes each chunk of a socket to `push`, which emits it, and then plans another read with `process.nextTick`. A
 * socket reads on by itself, so that only costs time: a twentieth of a node's work for a single call. The option
 * `onread` avoids it, but not for sockets that a server has accepted.
 *
 * A paused socket, buffered data and the end of the stream take the usual way.
 *
 * @param socket has a listener for `data`, and no encoding
 */
export function emitChunksDirectly(socket: Socket): void {
  const push = socket.push.bind(socket)
  socket.push = (chunk: Uint8Array | null): boolean => {
    if (chunk === null || socket.readableFlowing !== true || socket.readableLength > 0) return push(chunk)
    socket.emit('data', chunk)
    return true
  }
}
