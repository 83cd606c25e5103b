/** A pgbouncer in transaction mode before a Postgres server: each transaction may get another connection. */

import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts, OsProcess, until } from '../process/os-process.ts'
import type { Postgres } from '../process/postgres.ts'

/** Debian puts it where only administrators look. */
const program: string | undefined = ['/usr/sbin/pgbouncer', 'pgbouncer'].find((name) =>
  name.startsWith('/') ? existsSync(name) : spawnSync(name, ['--version']).error === undefined,
)

export class Pgbouncer {
  static readonly isHere: boolean = program !== undefined
  readonly address: string
  readonly #process: OsProcess

  private constructor(server: Postgres, port: number, target: number, size: number) {
    const file = join(server.directory, 'pgbouncer.ini')
    writeFileSync(
      file,
      `[databases]
postgres = host=127.0.0.1 port=${target} user=test
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_login_retry = 1
default_pool_size = ${size}
max_client_conn = 1000`,
    )
    this.address = `postgres://test@127.0.0.1:${port}/postgres`
    this.#process = new OsProcess(program ?? '', ['-q', file], {}, server.user)
  }

  /**
   * @param target the port that leads to the server
   * @param size the most connections to the server
   */
  static async before(server: Postgres, target: number = server.port, size = 2): Promise<Pgbouncer> {
    const [port = 0] = await freePorts(1)
    const bouncer = new Pgbouncer(server, port, target, size)
    const [command, ...words] = server.psql
    const ask = [...words, '-p', `${port}`, '-h', '127.0.0.1', '-c', 'SELECT 1']
    await until(() => new OsProcess(command, ask).ended.then(({ code }) => code === 0))
    return bouncer
  }

  async end(): Promise<void> {
    await this.#process.end('SIGKILL')
  }
}
