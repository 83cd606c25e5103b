/** The facet of peers: programs that see each other and exchange messages, of which nothing is stored. */

import type { Millis } from '../../base/time.ts'

/** Another program that is connected, from the call of `joined` until that of `left`. */
export interface Peer {
  /** The id of one `join`, which no other `join` of any program ever has. */
  readonly id: string
  /** The bytes with which the program joined. */
  readonly info: Uint8Array
  /**
   * Sends a message of at most 2 MiB. The caller may reuse the bytes at once.
   *
   * `send` returns false, and sends nothing, while the peer has not received 256 KiB or more of earlier messages.
   * `hasRoom` is called when the peer can receive more. For a peer that has left, `send` drops the message and returns
   * true.
   */
  send(bytes: Uint8Array): boolean
}

/** Receives the events of the peers. Its methods must not throw. */
export interface PeerHandler {
  /**
   * How long this program stays among its peers while its event loop is blocked, if the driver can show from another
   * thread that it is alive. Default: it counts as silent.
   */
  readonly pauseLimit?: Millis
  /**
   * Called when a program has joined. After a failure of the network, a peer that has left can join again, as another
   * object.
   */
  joined(peer: Peer): void
  /**
   * Called when the connection to the peer is lost, or the peer has left: nothing that it sent before arrives any more.
   */
  left(peer: Peer): void
  /** Called for each message of a peer. The bytes are valid only during the call: copy what you keep. */
  received(peer: Peer, bytes: Uint8Array): void
  /** Called when the peer has room again after `send` returned false. */
  hasRoom(peer: Peer): void
}

/** The presence of this program among its peers. */
export interface Membership {
  /** The id of this program, which its peers see as `Peer.id`. */
  readonly id: string
  /** Resolves after `joined` was called for each program that joined earlier; rejects if this program leaves before. */
  readonly ready: Promise<void>
  /** Ends the presence of this program. The handler is not called any more. */
  leave(): void
}

/**
 * Programs that see each other.
 *
 * An engine promises that messages from one program to another arrive in order and at most once. If a message is lost,
 * both sides are told that the other has left, before anything later arrives. A program whose connections close is seen
 * to leave at once, and a silent one after 5 to 10 s. An engine may keep two programs connected while it replaces a
 * node between them.
 */
export interface Peers {
  /** Joins the programs that have joined under the same name. The membership restores its connection by itself. */
  join(name: string, info: Uint8Array, handler: PeerHandler): Membership
}
