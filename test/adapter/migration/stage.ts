/** Engines for the tests of `troupe migrate`, and the command itself in this process. */

import { postgres } from '../../../src/adapter/postgres/postgres.ts'
import type { OpenOptions } from '../../../src/api/runtime/options.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { FacetDriver } from '../../../src/contract/contract.ts'
import { open } from '../../../src/platform/open.ts'
import { openClusterDriver } from '../../../src/tool/cli/line/clients.ts'
import { freePorts } from '../../process/os-process.ts'
import type { Postgres } from '../../process/postgres.ts'
import { FakeTerminal } from '../../unit/tool/cli/fake-terminal.ts'

/** No call of these tests fails only because the machine is busy. */
export const LONG_TIMEOUT = { timeout: 120_000 }

export interface Engine {
  readonly url: string
  /** Opens a program, which ends with the test. */
  open(options?: Pick<OpenOptions, 'entities' | 'workflows' | 'namespace' | 'waitForCluster'>): Promise<Troupe>
}

export type Kind = 'troupe' | 'postgres'

const opened: { close(): Promise<unknown> }[] = []
let schemas = 0

export async function closeAll(): Promise<void> {
  for (const each of opened.splice(0).reverse()) await each.close()
}

export function closedLater<Thing extends { close(): Promise<unknown> }>(thing: Thing): Thing {
  opened.push(thing)
  return thing
}

/** Starts an engine without data. */
export async function engineOf(kind: Kind, server: Postgres, shards = 4): Promise<Engine> {
  if (kind === 'postgres') {
    const schema = `moving_${++schemas}`
    const connected = async (): Promise<FacetDriver> => {
      const driver = postgres(server.address, { schema })
      await driver.connect?.(LONG_TIMEOUT)
      return driver
    }
    await (await connected()).close()
    return {
      url: `${server.address}?schema=${schema}`,
      open: async (options) => closedLater((await open({ ...options, driver: await connected() })) as Troupe),
    }
  }
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  closedLater(await open({ listen: address, shards, waitForCluster: LONG_TIMEOUT.timeout }))
  return {
    url: `troupe://${address}`,
    open: async (options) => closedLater(await open({ ...options, connect: [address] })),
  }
}

export class MigratingTerminal extends FakeTerminal {
  /** Lets a test change the driver of a cluster, to make a call fail. */
  change: (driver: FacetDriver) => FacetDriver = (driver) => driver

  override async openDriver(connect: readonly string[]): Promise<FacetDriver> {
    const none = { secret: undefined, secretFile: undefined, tlsCertificate: undefined, tlsKey: undefined }
    return this.change(await openClusterDriver({ ...none, tlsAuthority: undefined, connect, cluster: undefined }))
  }

  /** Resolves with the exit code, and all that the command has printed. */
  async migrate(...words: readonly string[]): Promise<[exitCode: number, printed: string]> {
    const exitCode = await this.run(['migrate', ...words, '--timeout', '2m'])
    return [exitCode, [...this.out, ...this.errors].join('\n')]
  }
}

export function migrate(...words: readonly string[]): ReturnType<MigratingTerminal['migrate']> {
  return new MigratingTerminal().migrate(...words)
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}
