import type { Socket } from 'node:net'

/** Resolves when a socket has closed, also by a reset: the system sends one if the other side has left bytes unread. */
export function closing(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.on('error', () => {}).once('close', () => resolve()))
}
