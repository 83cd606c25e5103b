/**
 * Measures actors of Troupe beside processes of Erlang/OTP. Each runs in one process with one thread for actors, and
 * they take turns for each workload.
 */

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

/** The number of operations in each measurement. */
const WORKLOADS = {
  call: 300_000,
  cast: 1_000_000,
  hop: 1_000_000,
  'process hop': 300_000,
  spawn: 200_000,
  'supervised start': 100_000,
  'idle bytes': 300_000,
}

/** @type {Record<string, readonly [command: string, args: string[]]>} */
const SYSTEMS = {
  troupe: [process.execPath, ['--expose-gc', fileURLToPath(new URL('./actors-troupe.mjs', import.meta.url))]],
  elixir: ['elixir', ['--erl', '+S 1:1 +P 2000000', fileURLToPath(new URL('./actors.exs', import.meta.url))]],
}

/** Two processes for each system: one calls an actor of the other one. */
/** @type {typeof SYSTEMS} */
const REMOTE_SYSTEMS = {
  troupe: [process.execPath, [fileURLToPath(new URL('./remote-troupe.mjs', import.meta.url))]],
  elixir: ['elixir', [fileURLToPath(new URL('./remote.exs', import.meta.url)), 'near', `c${process.pid}`]],
}

/** A process that measures a workload when it is told to. */
class Runner {
  #child
  #lines

  /** @param {readonly [command: string, args: string[]]} system */
  constructor([command, args]) {
    this.#child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
  }

  /**
   * @param {string} workload
   * @param {number} count
   * @returns {Promise<number>} nanoseconds of processor time for each operation, or bytes for each process
   */
  async measure(workload, count) {
    return Number(await this.ask(`${workload}:${count}`))
  }

  /**
   * @param {string} line
   * @returns {Promise<string>} the answer, a line
   */
  async ask(line) {
    this.#child.stdin.write(`${line}\n`)
    const { value } = await this.#lines.next()
    if (value === undefined) throw new Error(`the process ended before it answered ${line}`)
    return value
  }

  close() {
    this.#child.stdin.end()
  }
}

/**
 * Prints a table, or JSON lines.
 *
 * @param {{ rounds: number, json: boolean }} options
 */
export async function benchActors({ rounds, json }) {
  const runners = Object.entries(SYSTEMS).map(([name, system]) => /** @type {const} */ ([name, new Runner(system)]))
  if (!json) console.log('workload'.padEnd(18), 'Troupe'.padStart(9), 'OTP'.padStart(9), 'ratio'.padStart(7))
  for (const [workload, count] of Object.entries(WORKLOADS)) {
    /** @type {Record<string, number[]>} */
    const found = {}
    // The first round warms up.
    for (let round = 0; round <= rounds; round++) {
      for (const [name, runner] of runners) {
        const cost = await runner.measure(workload, count)
        if (round > 0) found[name] = [...(found[name] ?? []), cost]
      }
    }
    const [troupe = Number.NaN, otp = Number.NaN] = ['troupe', 'elixir'].map((name) => median(found[name] ?? []))
    const ratio = otp / troupe
    if (json) console.log(JSON.stringify({ workload, troupe, otp, ratio }))
    else {
      const unit = workload === 'idle bytes' ? 'B ' : 'ns'
      const [own, other] = [troupe, otp].map((cost) => `${Math.round(cost)} ${unit}`.padStart(9))
      console.log(workload.padEnd(18), own, other, `${ratio.toFixed(2)} ×`.padStart(7))
    }
  }
  for (const [, runner] of runners) runner.close()
  await benchRemoteCalls(rounds, json)
}

/**
 * @param {number} rounds
 * @param {boolean} json
 */
async function benchRemoteCalls(rounds, json) {
  const runners = Object.values(REMOTE_SYSTEMS).map((system) => new Runner(system))
  /** @type {number[][][]} by system, then by round: microseconds for a call, and calls per second */
  const found = runners.map(() => [])
  // The first three rounds warm up.
  for (let round = -2; round <= rounds; round++) {
    for (const [at, runner] of runners.entries()) {
      const figures = (await runner.ask('')).split(' ').map(Number)
      if (round > 0) found[at]?.push(figures)
    }
  }
  for (const runner of runners) runner.close()
  for (const [at, workload] of ['remote call', '100 remote calls'].entries()) {
    const [troupe = Number.NaN, otp = Number.NaN] = found.map((figures) => median(figures.map((one) => one[at] ?? 0)))
    const ratio = at === 0 ? otp / troupe : troupe / otp
    if (json) console.log(JSON.stringify({ workload, troupe, otp, ratio }))
    else {
      const unit = at === 0 ? 'µs' : '/s'
      const [own, other] = [troupe, otp].map((figure) => `${Math.round(figure)} ${unit}`.padStart(9))
      console.log(workload.padEnd(18), own, other, `${ratio.toFixed(2)} ×`.padStart(7))
    }
  }
}

/** @param {readonly number[]} numbers */
function median(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b)
  return sorted[sorted.length >> 1] ?? Number.NaN
}
