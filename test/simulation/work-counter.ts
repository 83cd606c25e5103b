/**
 * Measures work independently of the machine's speed: counts how often V8 runs each block of the engine and the client.
 */

import { Session } from 'node:inspector/promises'

const OWN_CODE = /\/(?:src|dist)\/(?:api\/(?:data|message)|call|native(?!\/engine\/records|\/format\/command))\//

export class WorkCounter {
  readonly #session = new Session()

  static async start(): Promise<WorkCounter> {
    const counter = new WorkCounter()
    counter.#session.connect()
    await counter.#session.post('Profiler.enable')
    await counter.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
    return counter
  }

  /** Returns the number of blocks that ran during the task. */
  async of(task: () => Promise<unknown>): Promise<number> {
    await this.#take()
    await task()
    const count = await this.#take()
    if (count === 0) throw new Error(`no module ran whose address matches ${OWN_CODE}`)
    return count
  }

  stop(): void {
    this.#session.disconnect()
  }

  async #take(): Promise<number> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage')
    let sum = 0
    for (const { url, functions } of result) {
      if (!OWN_CODE.test(url)) continue
      for (const { ranges } of functions) for (const { count } of ranges) sum += count
    }
    return sum
  }
}
