/**
 * A cluster, usually of three nodes, each started as a user would start it: an OS process with a data directory, which can be
 * killed and restarted.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { OpenOptions } from '../../src/api/runtime/options.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import type { ClusterStatus } from '../../src/contract/contract.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, freePorts, main, OsProcess, until } from './os-process.ts'
import { Switchboard } from './switchboard.ts'

export interface ClusterOptions {
  /** Default: 3. */
  readonly size?: number
  /** The environment variables of each node. */
  readonly environmentOf?: (name: string) => Readonly<Record<string, string>>
  /** The file that a node runs at its next start. Default: the `troupe` command of this version. */
  readonly programOf?: (name: string) => string
  /** The directory in which the cluster creates its own. Default: the one for temporary files. */
  readonly parent?: string
  readonly client?: OpenOptions
  /** Whether `board` can cut the connections between nodes. */
  readonly hasBoard?: boolean
}

export class ProcessCluster {
  readonly names: string[]
  readonly addresses: string[]
  readonly directory: string
  readonly #options: ClusterOptions
  readonly #board: Switchboard | undefined
  /** The processes of each node, including those that have ended. */
  readonly #lives = new Map<string, readonly OsProcess[]>()
  readonly #clients: Troupe[] = []

  private constructor(names: string[], addresses: readonly string[], options: ClusterOptions, board?: Switchboard) {
    this.names = names
    this.addresses = [...addresses]
    this.#options = options
    this.#board = board
    this.directory = mkdtempSync(join(options.parent ?? tmpdir(), 'troupe-cluster-'))
  }

  /** Starts the nodes, and waits until every group has a leader. */
  static async start(options: ClusterOptions = {}): Promise<ProcessCluster> {
    const names = Array.from({ length: options.size ?? 3 }, (_, at) => `n${at + 1}`)
    const board = options.hasBoard === true ? await Switchboard.open(names) : undefined
    const addresses = board?.addresses ?? (await freePorts(names.length)).map((port) => `127.0.0.1:${port}`)
    const cluster = new ProcessCluster(names, addresses, options, board)
    await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
    await cluster.healthy()
    return cluster
  }

  addressOf(name: string): string {
    return this.addresses[this.names.indexOf(name)] ?? ''
  }

  directoryOf(name: string): string {
    return join(this.directory, name)
  }

  /** Cuts connections between the nodes of a cluster that was started with `hasBoard`. */
  get board(): Switchboard {
    return required(this.#board, 'the option `hasBoard`')
  }

  process(name: string): OsProcess {
    const found = this.#lives.get(name)?.at(-1)
    if (found === undefined) throw new Error(`${name} was not started`)
    return found
  }

  /** The complete lines that a node has logged since its first start. */
  logOf(name: string): readonly string[] {
    return (this.#lives.get(name) ?? []).flatMap(({ stderr }) => stderr.split('\n').slice(0, -1))
  }

  /** Starts a new node, which knows one member and joins its cluster. */
  async addNode(name: string, member: string): Promise<void> {
    await this.#board?.add(name)
    this.names.push(name)
    this.addresses.push(this.#board?.addresses.at(-1) ?? `127.0.0.1:${(await freePorts(1))[0]}`)
    await this.startNode(name, undefined, [this.addressOf(member)])
  }

  /** Resolves when the node listens. */
  async startNode(name: string, timeoutMs?: number, members: readonly string[] = this.addresses): Promise<void> {
    const { environmentOf, programOf } = this.#options
    const address = this.addressOf(name)
    const behind = this.#board?.behind[this.names.indexOf(name)]
    const listen = behind === undefined ? ['--listen', address] : ['--listen', behind, '--advertise', address]
    const place = ['--node', name, '--cluster', 'test', ...listen, '--data-dir', this.directoryOf(name)]
    const words = [programOf?.(name) ?? main, 'start', ...place, '--join', members.join(',')]
    const started = new OsProcess(process.execPath, words, environmentOf?.(name))
    this.#lives.set(name, [...(this.#lives.get(name) ?? []), started])
    await started.says('listens on', timeoutMs)
  }

  async client(addresses: readonly string[] = this.addresses): Promise<Troupe> {
    const client = await open({ ...this.#options.client, connect: addresses })
    this.#clients.push(client)
    return client
  }

  /** Returns the status as one node sees it, or undefined if the node does not answer. */
  async statusOf(name: string): Promise<ClusterStatus | undefined> {
    try {
      await using client = await open({ ...this.#options.client, connect: [this.addressOf(name)] })
      const status = await client.cluster.status({ timeout: 1_000 })
      return status.answeredBy === name ? status : undefined
    } catch {
      return undefined
    }
  }

  /** Waits until all nodes are up and every group has a live leader, and returns that status. */
  async healthy(timeoutMs?: number): Promise<ClusterStatus> {
    const watcher = await this.client()
    let status: ClusterStatus | undefined
    await until(async () => {
      status = await watcher.cluster.status({ timeout: 1_000 }).catch(() => undefined)
      return status !== undefined && isHealthy(status, this.names.length)
    }, timeoutMs).catch((error: unknown) => {
      throw new Error(`the cluster is not healthy: ${JSON.stringify(status)}`, { cause: error })
    })
    await watcher.close()
    if (status === undefined) throw new Error('no node has returned a status')
    return status
  }

  /** Closes clients, ends nodes, and removes their data. */
  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
    await endAll()
    this.#board?.close()
    rmSync(this.directory, { recursive: true, force: true })
  }
}

function isHealthy({ members, groups }: ClusterStatus, size: number): boolean {
  const up = members.filter((member) => member.state === 'up').map((member) => member.node)
  if (up.length < size || groups.length < 2) return false
  return groups.every(({ leader }) => leader !== undefined && up.includes(leader))
}
