/** An etcd server for one test file, in a temporary directory and on free ports. */

import { spawnSync } from 'node:child_process'
import { freePorts, OsProcess } from '../process/os-process.ts'
import { EngineServer } from './engine-server.ts'

/** Debian: apt-get install etcd-server. */
export const hasEtcd: boolean = spawnSync('etcd', ['--version']).error === undefined

export class EtcdServer extends EngineServer {
  readonly address: string
  readonly #words: readonly string[]

  private constructor([client = 0, peer = 0]: readonly number[], words: readonly string[]) {
    super()
    const [own, others] = [`http://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`]
    this.address = own
    this.#words = [
      `--data-dir=${this.directory}`,
      '--log-level=error',
      `--initial-cluster=default=${others}`,
      `--listen-client-urls=${own}`,
      `--advertise-client-urls=${own}`,
      `--listen-peer-urls=${others}`,
      `--initial-advertise-peer-urls=${others}`,
      ...words,
    ]
  }

  static async start(...words: readonly string[]): Promise<EtcdServer> {
    const server = new EtcdServer(await freePorts(2), words)
    await server.restart()
    return server
  }

  /** Runs `etcdctl`, and returns its output. */
  control(...words: readonly string[]): string {
    const { stdout, stderr, status } = spawnSync('etcdctl', ['--endpoints', this.address, ...words], {
      encoding: 'utf8',
    })
    if (status !== 0) throw new Error(`etcdctl ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  protected run(): OsProcess {
    return new OsProcess('etcd', this.#words)
  }

  protected answers(): Promise<boolean> {
    return fetch(`${this.address}/health`).then(
      ({ ok }) => ok,
      () => false,
    )
  }
}
