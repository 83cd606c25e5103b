/** The code that the test adds to each page, so that the code blocks of the page make one program. */

import { EtcdServer, hasEtcd } from '../../adapter/etcd-server.ts'
import { hasNats, NatsServer } from '../../adapter/nats-server.ts'

/** Pages by their paths. */
export type Pages = Readonly<Record<string, Page>>

export interface Page {
  /** Code that a page expects its reader to have. */
  readonly reader?: string
  /** The last lines of the program. */
  readonly end?: string
  /** The output of the program. */
  readonly prints?: readonly unknown[]
  /** The program needs a server of this engine, and is only compiled where that is not installed. */
  readonly needs?: keyof typeof SERVERS
  /** The program needs a server that this test does not start. The tests of its engine are in `test/adapter/`. */
  readonly isOnlyCompiled?: boolean
}

/**
 * The engines that pages use. `start` returns a server that runs, with the addresses that it has instead of those of the
 * page.
 */
export const SERVERS = {
  etcd: {
    isInstalled: hasEtcd,
    async start(): Promise<PageServer> {
      const server = await EtcdServer.start()
      return { addresses: { 'http://127.0.0.1:2379': server.address }, end: () => server.end() }
    },
  },
  nats: {
    isInstalled: hasNats,
    async start(): Promise<PageServer> {
      const server = await NatsServer.start()
      const addresses = { 'nats://127.0.0.1:4222': server.address, 'http://127.0.0.1:8222': server.monitor }
      return { addresses, end: () => server.end() }
    },
  },
}

export interface PageServer {
  readonly addresses: Readonly<Record<string, string>>
  end(): Promise<void>
}

export const WAIT = 'await new Promise((again) => setTimeout(again, 20))'
export const CLOSE = 'await troupe.close()'
