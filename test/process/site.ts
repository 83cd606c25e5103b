/** Three programs that run one script for a campaign: as the nodes of a cluster, or on PostgreSQL. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { required } from '../../src/base/assert.ts'
import { open, type Troupe } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import type { Interruptible } from '../adapter/engines.ts'
import { chosenSetups, SETUPS, type Setup, startSetup } from '../adapter/postgres-setups.ts'
import { IS_CAMPAIGN, optionOf } from '../campaign.ts'
import { endAll, freePorts, OsProcess, root } from './os-process.ts'
import { Switchboard } from './switchboard.ts'

export const NAMES: readonly string[] = ['n1', 'n2', 'n3']

export type Ground = 'nodes' | Setup

/** Returns where a test runs, each with the words for the end of its name. A campaign uses nodes, or `--postgres`. */
export function groundsOf(inSuite: readonly Ground[]): readonly (readonly [Ground, string])[] {
  const hasNodes = IS_CAMPAIGN ? optionOf('postgres') === undefined : inSuite.includes('nodes')
  const setups = chosenSetups(IS_CAMPAIGN ? [] : inSuite.filter((ground) => ground !== 'nodes'))
  const named = setups.map((setup) => [setup, `, on ${SETUPS[setup]}, whose server is killed too`] as const)
  return hasNodes ? [['nodes', ''], ...named] : named
}

interface Script {
  /** A file in this folder, which takes the arguments of `placeOf` in place.mjs. */
  readonly file: string
  /** The text that the program prints when it is ready. */
  readonly ready: string
  /** Whether nodes reach each other through a switchboard. */
  readonly hasBoard?: boolean
}

export class Site {
  /** Further arguments for the programs that start from now on. */
  words: readonly string[] = []
  /** The server of PostgreSQL; undefined if the programs are nodes. */
  server: Interruptible | undefined
  board: Switchboard | undefined
  #addresses: readonly string[] = []
  readonly #script: Script
  readonly #directory = mkdtempSync(join(tmpdir(), 'troupe-site-'))
  readonly #programs = new Map<string, OsProcess>()
  readonly #clients: Troupe[] = []

  private constructor(script: Script) {
    this.#script = script
  }

  /** Starts no program yet. */
  static async prepare(ground: Ground, script: Script): Promise<Site> {
    const site = new Site(script)
    if (ground !== 'nodes') site.server = await startSetup(ground)
    else if (script.hasBoard === true) site.board = await Switchboard.open(NAMES)
    site.#addresses = site.server
      ? [`${site.server.address}?connect_timeout=120`]
      : (site.board?.addresses ?? (await freePorts(NAMES.length)).map((port) => `127.0.0.1:${port}`))
    return site
  }

  async start(names: readonly string[] = NAMES, timeoutMs?: number): Promise<void> {
    const starting = names.map((name) => {
      const place = [name, join(this.#directory, name), this.#addresses.join(',')]
      const behind = this.board?.behind[NAMES.indexOf(name)] ?? []
      const words = [join(root, 'test/process', this.#script.file), ...place, ...this.words].concat(behind)
      const program = new OsProcess(process.execPath, words)
      this.#programs.set(name, program)
      return program.says(this.#script.ready, timeoutMs)
    })
    await Promise.all(starting)
  }

  /** The options with which the command line reaches the site. */
  get flags(): readonly string[] {
    return [this.server ? '--engine' : '--connect', this.#addresses.join()]
  }

  /** Throws if the program has ended by itself. */
  program(name: string): OsProcess {
    const program = required(this.#programs.get(name), 'a program')
    if (!program.isRunning) throw new Error(`${name} has ended by itself: ${program.stderr.slice(-4000)}`)
    return program
  }

  /** Opens a client. One that knows only the node with this name learns the others from it. */
  async client(name?: string): Promise<Troupe> {
    const connect = this.#addresses.filter((_, at) => name === undefined || name === NAMES[at])
    const client = this.server ? await open({ driver: postgres(this.#addresses.join()) }) : await open({ connect })
    this.#clients.push(client as Troupe)
    return client as Troupe
  }

  async kill(names: readonly string[] = NAMES): Promise<void> {
    await Promise.all(names.map((name) => this.program(name).end('SIGKILL')))
  }

  async suspend(name: string, forMs: number): Promise<void> {
    this.program(name).kill('SIGSTOP')
    await sleep(forMs)
    this.program(name).kill('SIGCONT')
  }

  /** Kills the server of PostgreSQL, and brings it back or promotes its standby. */
  async killServer(awayMs: number): Promise<void> {
    const server = required(this.server, 'a server')
    await server.kill()
    await sleep(awayMs)
    await server.restart()
  }

  async suspendServer(forMs: number): Promise<void> {
    const server = required(this.server, 'a server')
    await server.suspend()
    await sleep(forMs)
    await server.resume()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#clients.map((client) => client.close()))
    await this.server?.end()
    await endAll()
    this.board?.close()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
