/** Warns an application of events that no call of the application can report. */

/** Tells that something was gone in NATS, and that the driver has created it again. */
export interface NatsWarning {
  /**
   * The kind of thing that was gone. `'stream'`: its messages are gone. `'consumer'`: workers get unfinished messages
   * again, as their first attempt.
   */
  readonly recreated: 'stream' | 'consumer'
  /** The name of the stream in NATS. */
  readonly stream: string
  /** The queue or topic. */
  readonly name: string
  /** A sentence that says what may have been missed. */
  readonly message: string
}

export type Warn = (warning: NatsWarning) => void

/** Prints warnings as Node prints its own, if the application does not want them. */
export function printWarning({ message }: NatsWarning): void {
  process.emitWarning(message, { type: 'TroupeWarning', code: 'TROUPE_NATS' })
}
