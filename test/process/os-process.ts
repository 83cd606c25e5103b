/** An OS process that a test has started: its output, how it ended, and a way to make sure that it is gone. */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

export const root: string = fileURLToPath(new URL('../..', import.meta.url))
export const main: string = fileURLToPath(new URL('../../bundle/cli/main.js', import.meta.url))
if (!existsSync(main)) throw new Error('these tests run the built package: npm run build')

export type Signal = 'SIGKILL' | 'SIGTERM' | 'SIGINT' | 'SIGHUP' | 'SIGSTOP' | 'SIGCONT'

export interface Ended {
  readonly code: number | null
  readonly signal: string | null
  readonly stdout: string
  /** Without the notices of what a command or `open` waits for, because the speed of the machine decides whether they appear. */
  readonly stderr: string
}

/** How long a test waits for a process. It is so long that no test fails only because the machine is busy. */
const TIMEOUT_MS = 180_000
const WAIT_NOTICE = /^(troupe [a-z -]+|.*TroupeWarning: `open`) waits for .*\n(\(Use `node --trace-warnings .*\n)?/gm

/** The line that every program with a node prints at its start. */
export const DATA_PLACE = /^troupe: this node keeps .*\n/gm

const running = new Set<OsProcess>()

export class OsProcess {
  readonly #child: ChildProcess
  readonly #leadsGroup: boolean
  readonly ended: Promise<Ended>
  stdout = ''
  stderr = ''

  /**
   * @param more `terminal`: signals also reach the children, like Ctrl-C in a terminal; `user`: the id of the user to
   * run as
   */
  constructor(
    command: string,
    words: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    more: { readonly terminal?: boolean; readonly user?: number } = {},
  ) {
    this.#leadsGroup = more.terminal === true
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('TROUPE_'))
    const env = { ...Object.fromEntries(inherited), ...environment }
    this.#child = spawn(command, words, {
      cwd: root,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: this.#leadsGroup,
      ...(more.user === undefined ? {} : { uid: more.user, gid: more.user }),
    })
    this.#child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text
    })
    this.#child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.stderr += text.replace(DATA_PLACE, '')
    })
    running.add(this)
    this.ended = new Promise((resolve, reject) => {
      this.#child.once('error', reject)
      this.#child.once('close', (code, signal) => {
        running.delete(this)
        resolve({ code, signal, stdout: this.stdout, stderr: this.stderr.replace(WAIT_NOTICE, '') })
      })
    })
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  /** The resident memory in MiB. Only Linux tells it. */
  get memoryMb(): number {
    return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${this.pid}/status`, 'utf8'))?.[1]) / 1024
  }

  get isRunning(): boolean {
    return running.has(this)
  }

  kill(signal: Signal): void {
    if (this.#leadsGroup) process.kill(-this.pid, signal)
    else this.#child.kill(signal)
  }

  /** Sends a signal and resolves when the process has ended. */
  end(signal: Signal = 'SIGKILL'): Promise<Ended> {
    this.kill(signal)
    return this.ended
  }

  /**
   * Resolves when its standard output contains `text`. Rejects when the process ends before, or when it takes too long.
   */
  async says(text: string, timeoutMs = TIMEOUT_MS): Promise<void> {
    await until(() => {
      if (this.stdout.includes(text)) return true
      if (!this.isRunning)
        throw new Error(`the process ended before it printed '${text}':\n${this.stdout}${this.stderr}`)
      return false
    }, timeoutMs)
  }
}

/** Ends every process that is still running, including suspended ones. */
export async function endAll(): Promise<void> {
  await Promise.all([...running].map((left) => left.end('SIGKILL')))
}

/** Runs the `troupe` command with these arguments until it ends. */
export function troupe(words: readonly string[], environment?: Readonly<Record<string, string>>): Promise<Ended> {
  return new OsProcess(process.execPath, [main, ...words], environment).ended
}

/** Polls until `condition` holds. */
export async function until(condition: () => boolean | Promise<boolean>, timeoutMs = TIMEOUT_MS): Promise<void> {
  const end = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > end)
      throw new Error(`the condition is still false after ${timeoutMs} ms: ${condition.toString()}`)
    await sleep(20)
  }
}

/**
 * Use ports below 32768: the system gives the others to outgoing connections, even while a test restarts the node of a
 * port.
 */
const PORTS = { first: 10_000, count: 22_000 }

/** Ports of 127.0.0.1 that are free, and that no other test gets while this process runs. */
export async function freePorts(count: number): Promise<number[]> {
  const found = new Set<number>()
  while (found.size < count) {
    const port = PORTS.first + Math.floor(Math.random() * PORTS.count)
    if ((await reserve(port)) && (await isFree(port))) found.add(port)
  }
  return [...found]
}

/** Gives `troupe dev` ports of its own in this data directory. Two that start at once would choose the same ones. */
export async function withDevPorts(directory: string): Promise<string> {
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'ports.json'), JSON.stringify(await freePorts(3)))
  return directory
}

/** A port is free until its server starts, and while it restarts. So tests agree on its owner by an abstract socket. */
function reserve(port: number): Promise<boolean> {
  if (process.platform !== 'linux') return Promise.resolve(true)
  return new Promise((resolve) => {
    const reservation = createServer().unref()
    reservation.once('error', () => resolve(false))
    reservation.listen({ path: `\0troupe-test-port-${port}` }, () => resolve(true))
  })
}

function isFree(port: number): Promise<boolean> {
  const probe = createServer()
  return new Promise((resolve) => {
    probe.once('error', () => resolve(false))
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)))
  })
}
