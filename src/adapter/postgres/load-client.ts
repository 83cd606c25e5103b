/** Loads the client `pg`, which only programs with this driver have. */

import type { Client, ClientConfig, Pool } from 'pg'
import { missingClient } from '../../contract/errors.ts'

export interface ClientPackage {
  readonly Client: new (config?: ClientConfig) => Client
  readonly Pool: typeof Pool
}

/** The callback of `pg` for the end of an attempt to connect. */
type Connected = ((error: Error) => void) | ((error: null, client: Client) => void)

/**
 * Loads the client.
 *
 * @param password takes the place of the one in the address, to which `pg` itself gives priority
 */
export async function loadClient(password: ClientConfig['password']): Promise<ClientPackage> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw missingClient('PostgreSQL', 'pg@8', cause)
  })
  const OwnClient = class extends pg.Client {
    constructor(config?: ClientConfig) {
      super(config)
      if (password !== undefined) Object.assign(this, { password })
      // Without a listener, an error after a failed attempt to connect would end the process.
      this.on('error', () => {})
    }

    override connect(): Promise<Client>
    override connect(callback: Connected): void
    override connect(callback?: Connected): Promise<Client> | undefined {
      const connecting = super.connect().catch((error: unknown) => {
        // Close the connection, which would otherwise stay open after a refused login and keep the process alive.
        this.end().catch(() => {})
        throw error
      })
      if (callback === undefined) return connecting
      const tell = callback as (error: unknown, client?: Client) => void
      connecting.then((client) => tell(null, client), tell)
      return undefined
    }
  }
  return { Client: OwnClient, Pool: pg.Pool }
}
