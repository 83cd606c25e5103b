/** The messages from a program's thread to its renewer. The renewer sends only one: that it is ready. */

import type { MessagePort } from 'node:worker_threads'
import type { Delegation } from '../../native/client/route/renewer.ts'
import type { CredentialSettings } from '../network/credentials.ts'

/** How a renewer in a thread of its own reaches the cluster: as a client, or through the local socket of a data directory. */
export type RenewerRoute =
  | (CredentialSettings & { readonly connect: readonly string[]; readonly cluster: string | undefined })
  | { readonly directory: string }

/** The data with which the thread of a renewer starts. */
export interface RenewerData {
  readonly way: RenewerRoute
  readonly port: MessagePort
}

export interface ToRenewer<Task = Delegation> {
  readonly delegation: Task
  /** See `SharedRenewals`. */
  readonly cells: BigInt64Array
}
