/** Three replicas, each on a host of its own in a network without a way out, and the means to harm a host. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { required } from '../../../src/base/assert.ts'
import type { ClusterStatus } from '../../../src/entry/index.ts'
import { BRIDGE_ADDRESS, PodNetwork } from '../../examples/chart/pod-network.ts'
import { Faults } from '../fault/faults.ts'
import { type Ended, endAll, main, type OsProcess, root, until } from '../os-process.ts'

export const NODES: readonly string[] = ['n1', 'n2', 'n3']
const PORT = 7400
const GATHER_MS = 15_000
const SECRET = 's'.repeat(40)

export interface HostOptions {
  /** Whether all connections pass the proxy that `delay` needs. */
  readonly hasProxy?: boolean
  /** How many writers in each replica write as fast as they can. */
  readonly writers?: number
}

export class Hosts {
  readonly disks: Faults
  /** All replicas that were started, with those that have ended. */
  readonly started: OsProcess[] = []
  readonly #options: HostOptions
  readonly #network = new PodNetwork()
  readonly #directory = mkdtempSync(join(tmpdir(), 'troupe-gray-'))
  readonly #addresses = new Map<string, string>()
  readonly #replicas = new Map<string, OsProcess>()
  readonly #cleanUps: (() => unknown)[] = []
  readonly #repeated: Promise<void>[] = []
  #proxy: OsProcess | undefined
  #isClosed = false

  constructor(options: HostOptions) {
    this.#options = options
    this.disks = new Faults({ afterwards: (cleanUp) => void this.#cleanUps.push(cleanUp) })
  }

  async begin(): Promise<void> {
    for (const host of [...NODES, 'operator']) this.#addresses.set(host, await this.#network.add())
    if (this.#options.hasProxy === true) {
      const words = [process.execPath, fileOf('delay.mjs'), `${PORT}`, ...NODES.map((node) => this.addressOf(node))]
      this.#proxy = this.#network.run(BRIDGE_ADDRESS, words, { DELAY_FILE: join(this.#directory, 'delay') })
      await this.#proxy.says('listens')
    }
    await Promise.all(NODES.map((node) => this.start(node).says('serves')))
  }

  start(node: string): OsProcess {
    const place = { node, dataDir: join(this.#directory, node), listen: `${this.addressOf(node)}:${PORT}` }
    const cluster = { advertise: this.#advertised(node), join: this.#join, secret: SECRET, waitForCluster: 60_000 }
    const words = [fileOf('replica.mjs'), JSON.stringify({ ...place, ...cluster }), `${this.#options.writers ?? 0}`]
    const preload = {
      ...this.disks.environmentOf(node),
      NODE_OPTIONS: `--import ${new URL('disk.mjs', import.meta.url)}`,
    }
    const replica = this.#network.run(this.addressOf(node), [process.execPath, ...words], preload)
    this.#replicas.set(node, replica)
    this.started.push(replica)
    return replica
  }

  replica(node: string): OsProcess {
    return required(this.#replicas.get(node), 'a replica')
  }

  addressOf(host: string): string {
    return required(this.#addresses.get(host), 'a host')
  }

  /** Runs a command of `troupe` on a fourth host. */
  operate(command: string): Promise<Ended> {
    const words = [process.execPath, main, command, '--json', '--connect', this.#join.join()]
    return this.#network.run(this.addressOf('operator'), words, { TROUPE_SECRET: SECRET }).ended
  }

  /** Waits until one node leads all groups. On a busy machine they stay spread: then returns the node with the most. */
  async leader(): Promise<string> {
    const end = performance.now() + GATHER_MS
    let counts: readonly number[] = []
    await until(async () => {
      await sleep(1000)
      const { groups }: ClusterStatus = JSON.parse((await this.operate('status')).stdout)
      counts = NODES.map((node) => groups.filter(({ leader }) => leader === node).length)
      return counts.includes(groups.length) || performance.now() > end
    })
    return required(NODES[counts.indexOf(Math.max(...counts))], 'a leader')
  }

  /** Lets everything from and to a node take so much longer. */
  delay(node: string, delayMs: number): void {
    writeFileSync(join(this.#directory, 'delay'), JSON.stringify({ host: this.addressOf(node), delayMs }))
    required(this.#proxy, 'a proxy').kill('SIGHUP')
  }

  /** Limits the speed of a node's link in both directions. */
  async narrow(node: string, megabits: number): Promise<void> {
    const address = this.addressOf(node)
    for (const [host, device] of [
      [address, 'eth0'],
      [BRIDGE_ADDRESS, address],
    ] as const)
      await this.#shell(host, `tc qdisc add dev ${device} root tbf rate ${megabits}mbit burst 64kb latency 50ms`)
  }

  /**
   * Replaces the rules of nft for the packets to and from a node that get lost. Their receivers drop them, because a
   * sender would notice its own filter.
   */
  async drop(node: string, to: readonly string[], from: readonly string[] = to): Promise<void> {
    const sent = from.map((rule) => `ip saddr ${this.addressOf(node)} ${rule}`)
    const filter = (address: string, rules: readonly string[]): Promise<string> => {
      const chain = `type filter hook input priority 0; ${rules.map((rule) => `iifname eth0 ${rule} drop;`).join(' ')}`
      return this.#shell(address, `nft 'flush ruleset; table ip faults { chain input { ${chain} }; }'`)
    }
    await Promise.all([...this.#addresses].map(([host, address]) => filter(address, host === node ? to : sent)))
  }

  /** Lists the local and the remote port of each connection of a node's host. */
  async connections(node: string): Promise<readonly (readonly string[])[]> {
    const lines = (await this.#shell(this.addressOf(node), 'ss -Htn state established')).trim().split('\n')
    return lines.map((line) => line.match(/(?<=:)\d+(?=\s|$)/g) ?? [])
  }

  /** Repeats a task until the hosts are closed. */
  repeat(task: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      while (!this.#isClosed) await task()
    }
    this.#repeated.push(loop())
  }

  async close(): Promise<void> {
    this.#isClosed = true
    try {
      await Promise.all(this.#repeated)
    } finally {
      await endAll()
    }
    for (const cleanUp of this.#cleanUps) cleanUp()
    rmSync(this.#directory, { recursive: true })
  }

  get #join(): readonly string[] {
    return NODES.map((node) => this.#advertised(node))
  }

  #advertised(node: string): string {
    if (this.#proxy === undefined) return `${this.addressOf(node)}:${PORT}`
    return `${BRIDGE_ADDRESS}:${PORT + 1 + NODES.indexOf(node)}`
  }

  async #shell(address: string, command: string): Promise<string> {
    const { code, stdout, stderr } = await this.#network.run(address, ['sh', '-ec', command]).ended
    if (code !== 0) throw new Error(`${command}: ${stderr}`)
    return stdout
  }
}

function fileOf(name: string): string {
  return join(root, 'test/process/gray', name)
}
