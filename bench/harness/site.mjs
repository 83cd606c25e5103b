/** Starts processes in a temporary directory. Closing the site ends them and removes the directory. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const DRAIN_MS = 10_000

export class Site {
  directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  /** @type {import('node:child_process').ChildProcess[]} */
  #children = []

  /** Ids of the running processes, in the order of their start. */
  get pids() {
    return this.#children.filter(isRunning).map((child) => Number(child.pid))
  }

  /**
   * Starts a server. Its output goes to a log file.
   * @param {string} name
   * @param {string} command
   * @param {string[]} words
   * @param {Record<string, string>} [environment]
   */
  start(name, command, words, environment) {
    const log = openSync(join(this.directory, `${name}.log`), 'a')
    const env = { ...process.env, ...environment }
    const child = spawn(command, words, { cwd: this.directory, env, stdio: ['ignore', log, log] })
    // The client will notice that the server does not answer, and the bench then prints the log.
    child.on('error', () => undefined)
    this.#children.push(child)
    return child
  }

  /**
   * Kills a server and starts it again.
   * @param {number} pid
   */
  async restart(pid) {
    const child = this.#children.find((each) => each.pid === pid)
    if (child === undefined) throw new Error(`no process of this site has the id ${pid}`)
    child.kill('SIGKILL')
    await endOf(child)
    return this.start(`${pid}-again`, child.spawnfile, child.spawnargs.slice(1))
  }

  /**
   * Runs a program until it exits. Throws unless the exit code is 0.
   * @param {string} command
   * @param {string[]} words
   * @param {Record<string, string>} [environment]
   */
  async run(command, words, environment) {
    const env = { ...process.env, ...environment }
    const child = spawn(command, words, { cwd: this.directory, env, stdio: 'ignore' })
    this.#children.push(child)
    const [code] = await once(child, 'exit')
    if (code !== 0) throw new Error(`'${command} ${words.join(' ')}' ended with ${code}`)
  }

  /**
   * Starts a Node program with a message channel.
   * @param {string} program
   * @param {string[]} words
   * @param {string[]} [nodeOptions]
   * @param {string[]} [launcher] a command that runs Node
   */
  fork(program, words, nodeOptions = [], launcher = []) {
    const [command = '', ...rest] = [...launcher, process.execPath, ...nodeOptions, program, ...words]
    const child = spawn(command, rest, { cwd: this.directory, stdio: ['ignore', 2, 2, 'ipc'] })
    this.#children.push(child)
    return child
  }

  /** @param {string} name */
  folder(name) {
    const path = join(this.directory, name)
    mkdirSync(path, { recursive: true })
    return path
  }

  /**
   * The last lines of a server's log.
   * @param {string} name
   */
  lastWords(name) {
    return readFileSync(join(this.directory, `${name}.log`), 'utf8')
      .split('\n')
      .slice(-8)
      .join('\n')
  }

  /** Sends SIGTERM to every process and SIGKILL after 10 s, and removes the directory. */
  async close() {
    const ended = this.#children.map((child) => endOf(child))
    for (const child of this.#children) child.kill('SIGTERM')
    const all = Promise.all(ended)
    await Promise.race([all, sleep(DRAIN_MS, undefined, { ref: false })])
    for (const child of this.#children) if (isRunning(child)) child.kill('SIGKILL')
    await all
    rmSync(this.directory, { recursive: true, force: true })
  }
}

/**
 * Finds free ports of 127.0.0.1.
 * @param {number} count
 * @returns {Promise<number[]>}
 */
export async function freePorts(count) {
  const probes = await Promise.all(Array.from({ length: count }, listen))
  const ports = probes.map((probe) => {
    const address = probe.address()
    return typeof address === 'object' && address !== null ? address.port : 0
  })
  await Promise.all(probes.map((probe) => new Promise((resolve) => probe.close(resolve))))
  return ports
}

/**
 * Repeats `attempt` until it succeeds, or until `timeoutMs` have passed.
 * @template Result
 * @param {() => Promise<Result>} attempt
 * @param {number} timeoutMs
 */
export async function eventually(attempt, timeoutMs) {
  const end = performance.now() + timeoutMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > end) throw error
      await sleep(200)
    }
  }
}

/** @returns {Promise<import('node:net').Server>} */
function listen() {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen(0, '127.0.0.1', () => resolve(server))
  })
}

/** @param {import('node:child_process').ChildProcess} child */
function endOf(child) {
  if (!isRunning(child)) return Promise.resolve()
  return new Promise((resolve) => {
    child.once('exit', resolve)
    child.once('error', resolve)
  })
}

/** @param {import('node:child_process').ChildProcess} child */
function isRunning(child) {
  return child.pid !== undefined && child.exitCode === null && child.signalCode === null
}
