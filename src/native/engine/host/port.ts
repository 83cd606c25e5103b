/**
 * Ports are the interfaces through which a node reaches the outside: `platform/` has the real ones, `testing/simulation/` the
 * virtual ones.
 */

import type { NodeId } from '../../../base/identity.ts'

/** Called when a disk operation has ended, with undefined on success. */
export type Done = (error: Error | undefined) => void

/**
 * The files of one node's data directory. Every method throws a `TroupeError` (`DISK_FAILED`, `DIRECTORY_UNUSABLE`)
 * when the operating system reports an error. Names are plain file names; there are no subdirectories.
 */
export interface Disk {
  list(): readonly string[]
  /** The size of the disk, and the room that this process may still use. Both are Infinity if the disk does not tell. */
  space(): { readonly freeBytes: number; readonly totalBytes: number }
  /** Opens a file. With `createBytes` the file is created or emptied, and durably filled with that many zeros. */
  open(name: string, createBytes?: number): DiskFile
  /**
   * Opens an existing file that is written from front to back, so that the disk can write whole 4 KiB pages and bypass
   * the operating system's cache. Bytes in a page before those of a write are kept, and written again with them; bytes
   * after them become zeros.
   */
  openAppended(name: string): DiskFile
  /** Atomically replaces the file `to` by another one; durable after `syncDirectory`. */
  rename(from: string, to: string): void
  /** @param freeing `'later'` lets the call return before the file's space is free. Default: `'now'`. */
  remove(name: string, freeing?: 'now' | 'later'): void
  /** Makes the creation, renaming and removal of files durable. */
  syncDirectory(): void
  /**
   * Prepares a file of zeros in the background and makes its name durable, so that a later `open`, even after a rename,
   * finds its blocks allocated. An existing file of this size keeps its content.
   *
   * @param dueBytes how many bytes should be ready by now. A disk that is ahead lets other writes go first. Default: all.
   */
  prepare(name: string, bytes: number, ready: Done, dueBytes?: () => number): void
}

export interface DiskFile {
  readonly size: number
  /**
   * Reads a part of the file. Returns fewer bytes at the end of the file. With `into`, which must have room, the result
   * is a view of it.
   */
  read(position: number, length: number, into?: Uint8Array): Uint8Array
  /**
   * Reads into a buffer while the caller's thread goes on. Calls `done` in a later turn of the event loop, or never if the
   * file is closed before. It may read fewer bytes than fit, and none after an error: `read` reports errors.
   */
  fetch(position: number, into: Uint8Array, done: (bytes: number) => void): void
  /**
   * Buffers a write at this position. `read` sees it at once. Until `sync` confirms, any part of it may reach the disk,
   * at any time and in any order. The caller may reuse the bytes.
   */
  write(position: number, bytes: Uint8Array): void
  /**
   * Calls `done` once all writes before this call are on stable storage, in a later turn of the event loop or within
   * this call. After an error the file is unusable: its content is unknown, and a later sync could succeed without
   * having written it.
   */
  sync(done: Done): void
  /** Shortens or extends the file; the change is durable after the next `sync`. */
  truncate(bytes: number): void
  close(): void
}

/** Carries frames between nodes. Frames arrive in order; a lost connection loses the frames in transit. */
export interface Network {
  /** Sets the handler for connections and frames. Call it once, before `dial`. */
  onPeer(handler: PeerHandler): void
  /**
   * Connects to the nodes at these addresses (`host:port`) and retries while they are listed; the handshake tells which
   * node is there. Skips this node's own address and nodes that are already connected. Each pair of nodes has one
   * connection: when both dial at once, both keep the one that the node with the smaller id dialled.
   */
  dial(addresses: readonly string[]): void
  /**
   * Sends one frame; the caller may reuse its bytes at once. Returns false when the frame was not taken, because there
   * is no connection or the peer's byte budget is used up.
   */
  send(to: NodeId, frame: Uint8Array): boolean
  /** Drops the connection to an unwanted node; dialling resumes after a second. */
  disconnect(node: NodeId): void
  close(): void
}

export interface PeerHandler {
  /**
   * Called when a connection is established. `generation` differs from the last one when the node has restarted since.
   */
  connected(node: NodeId, generation: number): void
  disconnected(node: NodeId): void
  /** Whether the node has sent anything in the last two seconds. Default: no. */
  isAlive?(node: NodeId): boolean
  /** Called when a frame has arrived. The handler may keep the bytes. */
  frame(from: NodeId, frame: Uint8Array): void
}

/** Starts an operation and resolves when its callback reports success, or rejects with its error. */
export function toPromise(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === undefined ? resolve() : reject(error)))
  })
}
