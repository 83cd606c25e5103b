/** Customers who buy in the shop over HTTP. They keep the ledger: what the shop has acknowledged, and what has failed. */

import { once } from 'node:events'
import { type IncomingMessage, type RequestOptions, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { expect } from 'vitest'
import { required } from '../../../src/base/assert.ts'
import type { SeededRandom } from '../../../src/base/random.ts'
import type { Platform, Replica } from './platform.ts'

/** The prices in cents. Two teapots exceed the limit of the card. */
export const PRICES = { sencha: 850, assam: 620, oolong: 1240, rooibos: 480, jasmine: 990, teapot: 5900 } as const

/** A request gets as long as on the shop's page, and is repeated as there. */
const [TIMEOUT_MS, RETRY_MS] = [15_000, 1000]
const MOST_ATTEMPTS = 60
const PAUSE_MS = 500
const SLOW_MS = 1500

export interface Purchase {
  readonly id: string
  readonly sku: string
  readonly quantity: number
  readonly cents: number
  readonly acknowledgedAt: number
}

interface Failure {
  readonly from: number
  readonly until: number
  readonly reason: string
}

/** Each visit has a loopback address of its own, because the shop limits the requests of an address. */
interface Visit {
  readonly address: string
  cookie: string
}

export class Customers {
  readonly purchases: Purchase[] = []
  readonly failures: Failure[] = []
  requests = 0
  longestMs = 0
  readonly #platform: Platform
  readonly #random: SeededRandom
  #visits = 0

  constructor(platform: Platform, random: SeededRandom) {
    this.#platform = platform
    this.#random = random
  }

  /** Lets so many customers buy at a time, while the task runs. */
  async during(count: number, task: () => Promise<void>): Promise<void> {
    let isOpen = true
    const errors: unknown[] = []
    const complain = (error: unknown): void => {
      errors.push(error)
      this.#platform.journal.announce(`a customer gives up: ${inspect(error, { depth: 5 })}`)
    }
    const buy = async (): Promise<void> => {
      for (; isOpen; await sleep(this.#random.below(2 * PAUSE_MS))) await this.#buy()
    }
    const customers = Promise.all(Array.from({ length: count }, () => buy().catch(complain)))
    await task().finally(() => {
      isOpen = false
    })
    await customers
    expectNone(errors)
  }

  async #buy(): Promise<void> {
    const number = this.#visits++
    const visit = { address: `127.1.${Math.floor(number / 250) % 250}.${1 + (number % 250)}`, cookie: '' }
    const look = async () => JSON.parse(await this.#ask(visit, 'GET', '/api/shop'))
    const products = Object.entries(PRICES)
    const [sku, price] = required(products[this.#random.below(products.length)], 'a product')
    const line = { sku, quantity: 1 + this.#random.below(3) }
    await look()
    await this.#ask(visit, 'PUT', '/api/cart', line)
    expectPage(await look(), { cart: { lines: [line] }, orders: [] })
    await this.#ask(visit, 'POST', '/api/checkout', {})
    const acknowledgedAt = Date.now()
    const page = await look()
    expectPage(page, { cart: { lines: [] }, orders: [{ lines: [line] }] })
    this.#platform.journal.note(`bought: ${page.orders[0].id}`)
    this.purchases.push({ id: page.orders[0].id, ...line, cents: price * line.quantity, acknowledgedAt })
  }

  /** Sends requests to the ready replicas in turn, like a load balancer. */
  async #ask(visit: Visit, method: string, path: string, body?: object): Promise<string> {
    const { history, journal } = this.#platform
    for (let attempt = 1; ; attempt++) {
      const from = performance.now()
      const ready = history.filter(({ isReady }) => isReady)
      const replica = ready[this.requests++ % ready.length]
      const describe = () =>
        `${method} ${path} at ${replica?.address}, after ${Math.round(performance.now() - from)} ms`
      try {
        if (replica === undefined) throw new Error('no replica is ready')
        const answer = await send(visit, replica, { method, path }, body)
        this.longestMs = Math.max(this.longestMs, performance.now() - from)
        if (performance.now() - from > SLOW_MS) journal.note(`slow: ${describe()}`)
        return answer
      } catch (error) {
        const reason = `${describe()}: ${String(error)}`
        journal.note(`failed: ${reason}`)
        const until = performance.now()
        this.failures.push({ from, until, reason: `${new Date().toISOString()} ${reason}` })
        if (attempt === MOST_ATTEMPTS || this.#platform.replicas.length === 0) throw error
        await sleep(RETRY_MS)
      }
    }
  }
}

function expectPage(page: unknown, content: object): void {
  expect(page).toMatchObject(content)
}

/** Fails the test at its end, so that the audits still run. */
function expectNone(errors: readonly unknown[]): void {
  expect.soft(errors).toEqual([])
}

async function send(visit: Visit, { port }: Replica, target: RequestOptions, body?: object): Promise<string> {
  const headers = { cookie: visit.cookie, ...(body && { 'content-type': 'application/json' }) }
  const route = { host: '127.0.0.1', port, localAddress: visit.address, agent: false }
  const sent = request({ ...route, ...target, headers, signal: AbortSignal.timeout(TIMEOUT_MS) })
  const [answer] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
  sent.on('error', (error) => answer.destroy(error))
  const content = await text(answer)
  if (answer.statusCode !== 200 && answer.statusCode !== 204) throw new Error(`${answer.statusCode} ${content}`)
  visit.cookie = answer.headers['set-cookie']?.[0]?.split(';')[0] ?? visit.cookie
  return content
}
