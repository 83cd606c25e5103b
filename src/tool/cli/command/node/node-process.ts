/** Runs one node of `troupe dev` as a process of its own, by `troupe start`. */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Terminal } from '../../line/command.ts'

export interface NodePlace {
  readonly name: string
  readonly address: string
  /** The address of the node's HTTP server. */
  readonly http: string
  readonly directory: string
}

/** How a process ended. */
export interface Ending {
  readonly exitCode: number | undefined
  readonly how: string
}

/** Environment variables that would contradict the addresses that `troupe dev` gives its nodes. */
const NOT_INHERITED = ['TROUPE_CONNECT', 'TROUPE_ADVERTISE']

export class NodeProcess {
  readonly place: NodePlace
  readonly #join: readonly string[]
  readonly #terminal: Pick<Terminal, 'program' | 'printError'>
  #child: ChildProcess | undefined
  #hasStarted = false
  #ended: Promise<Ending> = Promise.resolve({ exitCode: 0, how: 'was not started' })

  constructor(place: NodePlace, join: readonly string[], terminal: Pick<Terminal, 'program' | 'printError'>) {
    this.place = place
    this.#join = join
    this.#terminal = terminal
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Resolves when the running process of the node has ended. */
  get ended(): Promise<Ending> {
    return this.#ended
  }

  /** Starts the process. Resolves with undefined when the node listens, or with the node's ending if it never does. */
  start(): Promise<Ending | undefined> {
    const { name, address, http, directory } = this.place
    const { program, printError } = this.#terminal
    const options = ['--node', name, '--cluster', 'dev', '--listen', address, '--http', http, '--data-dir', directory]
    const child = spawn(process.execPath, [program, 'start', '--json', ...options, '--join', this.#join.join(',')], {
      // Start the node in a process group of its own, so that Ctrl-C reaches only `troupe dev`, which ends its nodes in
      // order. If `troupe dev` is killed, the nodes notice that their channel to it has closed.
      detached: true,
      // These nodes are never production, even in a pod.
      env: { ...withoutPlace(process.env), NODE_ENV: 'test' },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    this.#child = child
    this.#hasStarted = false
    this.#ended = new Promise((resolve) => {
      child.once('error', (error) => resolve({ exitCode: undefined, how: `could not be started: ${error.message}` }))
      child.once('exit', (code, signal) => resolve(endingOf(code, signal)))
    })
    if (child.stderr !== null) createInterface(child.stderr).on('line', (line) => printError(`${name}: ${line}`))
    const ready = new Promise<undefined>((resolve) => {
      if (child.stdout !== null)
        createInterface(child.stdout).once('line', () => {
          this.#hasStarted = true
          resolve(undefined)
        })
    })
    return Promise.race([ready, this.#ended])
  }

  /** Asks the node to drain, and kills it after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    const child = this.#child
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    // On Windows, every signal kills. A node that has started also drains when its channel closes.
    if (process.platform === 'win32' && this.#hasStarted && child.connected) child.disconnect()
    else child.kill('SIGTERM')
    const killTimer = setTimeout(() => child.kill('SIGKILL'), timeoutMs)
    await this.#ended
    clearTimeout(killTimer)
  }
}

function withoutPlace(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !NOT_INHERITED.includes(name)))
}

function endingOf(code: number | null, signal: NodeJS.Signals | null): Ending {
  return signal === null
    ? { exitCode: code ?? undefined, how: `ended with exit code ${code}` }
    : { exitCode: undefined, how: `was ended by ${signal}` }
}
