/** The servers and clients of one row. Each starts when the first program asks for it. Troupe and Redis keep one copy. */

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { built, PACKAGE } from '../../harness/built.mjs'
import { Conversation } from '../../harness/conversation.mjs'
import { freePorts, Site } from '../../harness/site.mjs'
import { missing, openRedis, serveFor } from '../../system/redis.mjs'

/** @type {typeof import('../../../src/entry/index.ts')} */
export const api = await built('index')
export const MAIN = fileURLToPath(new URL('cli/main.js', PACKAGE))
const SERVER_PROCESS = fileURLToPath(new URL('./server-process.mjs', import.meta.url))

/** @typedef {import('../../../src/entry/index.ts').Troupe} Troupe */
/** @typedef {import('ioredis').Redis} Redis */

export class Stage {
  site = new Site()
  /** @type {Map<string, Promise<any>>} */
  #started = new Map()

  /**
   * A node in this process.
   * @param {import('../../../src/entry/index.ts').OpenOptions} [options] count in the first call
   * @returns {Promise<Troupe>}
   */
  embedded(options) {
    return this.#once('embedded', () =>
      api.open({ ...options, dataDir: this.site.folder('embedded'), logLevel: 'error' }),
    )
  }

  /** The address of a node in another process. */
  node() {
    return this.#once('node', async () => {
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      const words = [...process.execArgv, MAIN, 'start', '--listen', address, '--data-dir', this.site.folder('node')]
      this.site.start('node', process.execPath, words)
      await (await connectTo(address)).close()
      return address
    })
  }

  /** A client of that node. */
  client() {
    return this.#once('client', async () => connectTo(await this.node()))
  }

  /** The port of a Redis that syncs each write, as Troupe does. */
  redisPort() {
    return this.#once('redis', async () => {
      const problem = missing()
      if (problem !== undefined) throw new Error(problem)
      return serveFor('redis', this.site, ['--appendfsync', 'always'])
    })
  }

  /**
   * A new connection to that Redis. The calls of one turn of the event loop leave together.
   * @returns {Promise<Redis>}
   */
  async redis() {
    return openRedis(await this.redisPort())
  }

  /**
   * Calls an exported function in a new process, once for each argument. Resolves with the port that it returns.
   * @template {object} Argument
   * @param {string} module the URL of the function's module
   * @param {(argument: Argument) => Promise<number>} server
   * @param {Argument} argument
   * @returns {Promise<number>}
   */
  serve(module, server, argument) {
    const words = [module, server.name, JSON.stringify(argument)]
    return this.#once(words.join(), async () => {
      const child = this.site.fork(SERVER_PROCESS, words, process.execArgv)
      return (await new Conversation(server.name, child).heard()).port
    })
  }

  /**
   * @template Started
   * @param {string} name
   * @param {() => Promise<Started>} start
   * @returns {Promise<Started>}
   */
  #once(name, start) {
    const started = this.#started.get(name) ?? start()
    this.#started.set(name, started)
    return started
  }
}

/**
 * @param {string} address
 * @returns {Promise<Troupe>}
 */
export function connectTo(address) {
  return api.open({ connect: [address], waitForCluster: '1m', logLevel: 'error' })
}

/**
 * Runs Node to its end, and resolves with its output.
 * @param {string[]} words
 * @param {Record<string, string>} [environment]
 */
export async function runNode(words, environment) {
  const options = { maxBuffer: 2 ** 28, env: { ...process.env, ...environment } }
  return (await promisify(execFile)(process.execPath, words, options)).stdout
}

/**
 * Resolves with the port.
 * @param {import('node:http').Server} server
 */
export async function listen(server) {
  server.keepAliveTimeout = 0
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port
}
