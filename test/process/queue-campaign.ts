/**
 * Sends and receives through real processes, kills nodes and consumers meanwhile, and checks the ledgers of all
 * processes.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { ProcessCluster } from './cluster.ts'
import { now } from './ledger-file.mjs'
import { OsProcess, until } from './os-process.ts'
import { checkKey, Findings, LedgerFiles } from './queue-ledger.ts'

const CLIENT = fileURLToPath(new URL('./queue-client.mjs', import.meta.url))
const PRODUCERS = 2
const CONSUMERS = 2
/** A consumer is killed after this many kills of nodes. */
const KILLS_PER_CONSUMER = 3
/** A restarted node reads its log while other processes use the machine. */
const RESTART_MS = 60_000
const DRAIN_MS = 300_000
const work = defineQueue('work')

export interface CampaignOptions {
  /** The number of messages, rounded up to a multiple of the number of keys. */
  readonly messages: number
  readonly keys: number
  /** The time over which sending is spread. Nodes are killed until it ends. */
  readonly seconds: number
  readonly secondsBetweenKills: number
}

export interface CampaignResult {
  readonly nodeKills: number
  readonly consumerKills: number
  /** The longest time from the start of a node's process until it listens, after it has read its log. */
  readonly longestRestartMs: number
  readonly sendingSeconds: number
  readonly drainingSeconds: number
  readonly findings: Findings
}

export class QueueCampaign {
  readonly #cluster: ProcessCluster
  readonly #options: CampaignOptions
  readonly #ledgers: string[] = []
  readonly #nodeKills: number[] = []
  readonly #restarts: number[] = []
  readonly #clientKills = new Map<number, number>()

  constructor(cluster: ProcessCluster, options: CampaignOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  async run(): Promise<CampaignResult> {
    const began = now()
    const consumers = Array.from({ length: CONSUMERS }, () => this.#start('consume', 0))
    const producers = Array.from({ length: PRODUCERS }, (_, at) => this.#start('produce', at))
    let sentAt = Number.POSITIVE_INFINITY
    const sent = Promise.all(producers.map(({ client }) => finished(client))).finally(() => {
      sentAt = now()
    })
    await Promise.all([sent, this.#kill(consumers, () => now() < sentAt)])
    await this.#drain()
    await Promise.all(consumers.map(({ client }) => finished(client, 'SIGTERM')))
    const drainedAt = now()
    return {
      nodeKills: this.#nodeKills.length,
      consumerKills: this.#clientKills.size,
      longestRestartMs: Math.round(Math.max(0, ...this.#restarts)),
      sendingSeconds: Math.round(sentAt - began) / 1_000,
      drainingSeconds: Math.round(drainedAt - sentAt) / 1_000,
      findings: this.#check(),
    }
  }

  async #kill(consumers: Client[], isOn: () => boolean): Promise<void> {
    const { names } = this.#cluster
    for (let kill = 1; ; kill++) {
      await sleep(this.#options.secondsBetweenKills * 1_000)
      if (!isOn()) return
      const victim = names[Math.floor(Math.random() * names.length)] ?? ''
      this.#nodeKills.push(now())
      await this.#cluster.process(victim).end('SIGKILL')
      const startedAt = now()
      await this.#cluster.startNode(victim, RESTART_MS)
      this.#restarts.push(now() - startedAt)
      if (kill % KILLS_PER_CONSUMER !== 0) continue
      const [unlucky] = consumers.splice(Math.floor(Math.random() * consumers.length), 1)
      if (unlucky === undefined) continue
      if (!unlucky.client.isRunning) throw new Error(`a consumer has ended: ${unlucky.client.stderr}`)
      // Note the time before the kill, because the messages of the consumer may be delivered again before `end`
      // resolves.
      this.#clientKills.set(unlucky.number, now())
      await unlucky.client.end('SIGKILL')
      consumers.push(this.#start('consume', 0))
    }
  }

  #start(role: 'produce' | 'consume', part: number): Client {
    const { messages, keys, seconds } = this.#options
    const number = this.#ledgers.length
    const ledger = join(this.#cluster.directory, `ledger-${number}`)
    this.#ledgers.push(ledger)
    const share = Math.ceil(keys / PRODUCERS)
    const task = {
      role,
      addresses: this.#cluster.addresses,
      ledger,
      firstKey: part * share,
      keys: share,
      messages: Math.ceil(messages / (share * PRODUCERS)),
      seconds,
    }
    return { number, client: new OsProcess(process.execPath, [CLIENT, JSON.stringify(task)]) }
  }

  /** Waits until no message is waiting, leased or delayed. */
  async #drain(): Promise<void> {
    await this.#cluster.healthy()
    const queue = (await this.#cluster.client()).queue(work)
    await until(async () => {
      const { waiting, delayed, leased } = await queue.stats({ timeout: 5_000 })
      return waiting + delayed + leased === 0
    }, DRAIN_MS)
  }

  #check(): Findings {
    const incidents = { clientKills: this.#clientKills, nodeKills: this.#nodeKills }
    const findings = new Findings()
    for (const events of new LedgerFiles(this.#ledgers).keys()) checkKey(events, incidents, findings)
    return findings
  }
}

interface Client {
  /** The index of its ledger. */
  readonly number: number
  readonly client: OsProcess
}

/** Resolves when the client has ended successfully. */
async function finished(client: OsProcess, signal?: 'SIGTERM'): Promise<void> {
  // Wait until the process listens for the signal, which would kill it before.
  if (signal !== undefined) await client.says('listening')
  const { code, stdout, stderr } = await (signal === undefined ? client.ended : client.end(signal))
  if (code !== 0 || !stdout.includes('done')) throw new Error(`a client ended with ${code}: ${stderr}`)
}
