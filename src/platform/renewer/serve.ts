/** The renewer's side: connects to the cluster, and carries out the delegations that arrive at a port until it closes. */

import type { MessagePort } from 'node:worker_threads'
import type { Millis } from '../../base/time.ts'
import { runDelegation } from '../../native/client/lease/delegation.ts'
import type { Connect } from '../../native/client/route/links.ts'
import { Router, type RouterOptions } from '../../native/client/route/router.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { liveOwner } from '../disk/directory-lock.ts'
import { CredentialFiles } from '../network/credentials.ts'
import { connectLocalSocket } from '../network/local-socket.ts'
import { connectChannel } from '../network/tcp-channel.ts'
import { realPorts } from '../system/ports.ts'
import type { RenewerData, ToRenewer } from './message.ts'
import { SharedRenewals } from './shared-renewals.ts'

/** How long the program waits for the renewer's first connection. */
const CONNECT_MS: Millis = 3000

/** Serves in a thread of its own. */
export async function serveAlone({ way, port }: RenewerData): Promise<void> {
  if ('directory' in way) {
    // Read the key for each connection, because another program may have taken the node over.
    serveBeside(port, async () => connectLocalSocket(liveOwner(way.directory)?.invitation?.key ?? ''))
    return
  }
  const credentials = await CredentialFiles.load(way)
  const { connect: seeds, cluster = '' } = way
  const connect: Connect = async (address, level) =>
    (await connectChannel(address, { credentials, cluster, level })).channel
  serve(port, { connect, seeds, direct: true })
}

/** Serves a program whose node runs on this machine. */
export function serveBeside(port: MessagePort, connect: () => Promise<Channel>): void {
  serve(port, { connect, seeds: [''], direct: false, isInProcess: true })
}

function serve(port: MessagePort, way: Pick<RouterOptions, 'connect' | 'seeds' | 'direct' | 'isInProcess'>): void {
  const ports = realPorts()
  const router = new Router({ ...way, ...ports })
  port.on('message', ({ delegation, cells }: ToRenewer) =>
    runDelegation(router, delegation, new SharedRenewals(ports.clock, cells)),
  )
  port.once('close', () => void router.close())
  const ready = (): void => port.postMessage(null)
  router.whenReady({ timeout: CONNECT_MS }).then(ready, ready)
}
