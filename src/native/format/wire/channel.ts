/** A channel carries frames between an application and an engine: over a MessagePort, over TCP, or by a direct call. */

export interface Channel {
  /**
   * Sends a frame, whose bytes belong to the channel from now on. Returns false, and sends nothing, if the channel is
   * closed or its buffer is full.
   */
  send(frame: Uint8Array): boolean
  /** Whether `send` copies the frame, so that the caller may use its bytes again. */
  readonly isCopying?: boolean
  /**
   * Sets the handler of received frames. Call this once, in the turn of the event loop in which the channel was handed
   * over: no frame arrives before the next turn.
   */
  onFrame(handler: (frame: Uint8Array) => void): void
  /**
   * Sets the handler of the channel's end, which is called once: with the reason, or with undefined when this side
   * closed the channel.
   */
  onClose(handler: (reason: Error | undefined) => void): void
  close(): void
}

/** Sends a frame whose bytes the caller uses again. That saves a new buffer if the channel copies the frame anyway. */
export function sendView(channel: Channel, view: Uint8Array): boolean {
  return channel.send(channel.isCopying === true ? view : view.slice())
}
