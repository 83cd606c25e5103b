/** A Redis server for one test file, in a temporary directory and on a free port. */

import { spawnSync } from 'node:child_process'
import { freePorts, OsProcess } from '../process/os-process.ts'
import { EngineServer } from './engine-server.ts'

/** Debian: apt-get install redis-server. */
export const hasRedis: boolean = spawnSync('redis-server', ['--version']).error === undefined

export class RedisServer extends EngineServer {
  readonly address: string
  readonly port: number
  readonly #words: readonly string[]

  private constructor([port = 0, busPort = 0]: readonly number[], words: readonly string[]) {
    super()
    this.port = port
    this.address = `redis://127.0.0.1:${port}`
    const own = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', this.directory, '--appendonly', 'yes']
    // By default, the members of a cluster talk at `port` + 10,000, which another connection may have.
    this.#words = [...own, '--cluster-port', `${busPort}`, '--save', '', '--loglevel', 'warning', ...words]
  }

  static async start(...words: readonly string[]): Promise<RedisServer> {
    const server = new RedisServer(await freePorts(2), words)
    await server.restart()
    return server
  }

  /** Runs `redis-cli`, and returns its output. */
  control(...words: readonly string[]): string {
    return spawnSync('redis-cli', ['-p', `${this.port}`, ...words], { encoding: 'utf8' }).stdout.trim()
  }

  protected run(): OsProcess {
    return new OsProcess('redis-server', this.#words)
  }

  protected answers(): boolean {
    return /PONG|NOAUTH/.test(this.control('ping'))
  }
}
