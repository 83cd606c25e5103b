/**
 * Starts the renewer of this driver: a thread that renews locks and memberships while the event loop is blocked
 * (docs/decisions/0054-another-thread-renews-the-ownership-of-entities.md).
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import type { Millis } from '../../../base/time.ts'
import { ThreadRenewer } from '../../../platform/renewer/thread-renewer.ts'
import { startOwnThread, threadFile } from '../../../platform/thread/thread-file.ts'
import { warn } from '../../shared/warning.ts'
import type { Address } from '../connection/address.ts'
import type { Login } from '../connection/client.ts'

/** A row that the renewer extends. */
export interface DelegatedRow {
  readonly table: 'holds' | 'members'
  readonly id: bigint
  /** The program that carries the hold. */
  readonly program?: bigint
  /** How long one renewal lasts. */
  readonly ttl: Millis
  /** How long the renewer continues after the last answer to the program's own renewals. */
  readonly pauseLimit: Millis
}

/** The data with which the thread starts. */
export interface PostgresRenewerData {
  readonly address: Address
  /** A port stands for the application's function, and answers each message with a password. */
  readonly password: string | MessagePort | undefined
  readonly schema: string
  readonly port: MessagePort
}

export type PostgresRenewer = ThreadRenewer<DelegatedRow>

/** Returns a renewer, whose thread starts with its first delegation. */
export function renewerOf(login: Login, schema: string): PostgresRenewer {
  return new ThreadRenewer((port) => runThread(login, schema, port), {
    add: ({ message }) => warn('TROUPE_DEPUTY', message),
  })
}

async function runThread({ address, password: secret }: Login, schema: string, port: MessagePort): Promise<void> {
  const file = threadFile('postgres-thread')
  const password = typeof secret === 'function' ? portOf(secret) : secret
  const workerData: PostgresRenewerData = { address, password, schema, port }
  const transferList = typeof password === 'object' ? [port, password] : [port]
  const worker = startOwnThread(file, { workerData, transferList, name: 'troupe renewer' })
  worker.unref()
  await new Promise((resolve, reject) => worker.once('exit', resolve).on('error', reject))
}

function portOf(password: () => string | Promise<string>): MessagePort {
  const { port1: near, port2: far } = new MessageChannel()
  // If the function fails, the login fails too, and the renewer tries again.
  const answer = async (): Promise<void> =>
    near.postMessage(
      await Promise.resolve()
        .then(password)
        .catch(() => ''),
    )
  near.on('message', () => void answer()).unref()
  return far
}
