/** A connection for one HTTP request at a time. Node's own client costs so much that it would hide the servers. */

import { connect } from 'node:net'

/** @typedef {{ head: string, body: string }} Answer */

export class HttpClient {
  #port
  #headers
  /** @type {import('node:net').Socket | undefined} */
  #socket
  #received = ''
  /** @type {PromiseWithResolvers<Answer>} */
  #answer = Promise.withResolvers()

  /**
   * @param {number} port
   * @param {string[]} headers the lines that each request has
   */
  constructor(port, headers = []) {
    this.#port = port
    this.#headers = [`host: 127.0.0.1:${port}`, 'content-type: application/json', ...headers]
  }

  /**
   * Rejects unless the status says success. Bodies must be ASCII.
   * @param {string} line such as `GET /`
   * @param {{ body?: string, headers?: string[] }} request
   */
  send(line, { body = '', headers = [] } = {}) {
    if (this.#socket?.writable !== true) this.#socket = this.#connect()
    const head = [`${line} HTTP/1.1`, ...this.#headers, ...headers, `content-length: ${body.length}`]
    this.#socket.write(`${head.join('\r\n')}\r\n\r\n${body}`)
    this.#answer = Promise.withResolvers()
    return this.#answer.promise
  }

  /**
   * Sends JSON, and resolves with the parsed answer.
   * @param {string} line
   * @param {unknown} [value]
   * @returns {Promise<any>}
   */
  async json(line, value) {
    return JSON.parse((await this.send(line, { body: JSON.stringify(value) ?? '' })).body)
  }

  #connect() {
    const socket = connect({ host: '127.0.0.1', port: this.#port, noDelay: true })
    socket.on('data', (bytes) => this.#read(bytes.toString('latin1')))
    return socket.on('error', (error) => this.#answer.reject(error))
  }

  /** @param {string} text */
  #read(text) {
    this.#received += text
    const end = this.#received.indexOf('\r\n\r\n')
    if (end < 0) return
    const head = this.#received.slice(0, end)
    const body = bodyOf(head, this.#received.slice(end + 4))
    if (body === undefined) return
    this.#received = ''
    if (head.startsWith('HTTP/1.1 2')) this.#answer.resolve({ head, body })
    else this.#answer.reject(new Error(`the server has answered: ${head}\n${body}`))
  }
}

/**
 * Returns undefined until the body is complete.
 * @param {string} head
 * @param {string} rest
 */
function bodyOf(head, rest) {
  const length = /^content-length: *(\d+)/im.exec(head)?.[1]
  if (length !== undefined) return rest.length < Number(length) ? undefined : rest
  let body = ''
  for (let at = 0; ;) {
    const start = rest.indexOf('\r\n', at) + 2
    const size = Number.parseInt(rest.slice(at, start), 16)
    at = start + size + 2
    if (!(start > 1 && at <= rest.length)) return undefined
    if (size === 0) return body
    body += rest.slice(start, start + size)
  }
}
