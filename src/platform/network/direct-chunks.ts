/** Lets a socket emit its chunks without the bookkeeping of a readable stream. */

import type { Socket } from 'node:net'

/**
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
