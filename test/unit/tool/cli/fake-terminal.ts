/** A terminal for tests; its commands share one memory driver. */

import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../../../src/api/runtime/parts.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'
import { RealClock, RealScheduler } from '../../../../src/platform/system/clock.ts'
import { DEV_ADDRESSES } from '../../../../src/tool/cli/client/local-cluster.ts'
import type { Client, ClientOptions, Terminal } from '../../../../src/tool/cli/line/command.ts'
import { run } from '../../../../src/tool/cli/run.ts'
import type { Screen } from '../../../../src/tool/cli/terminal/screen.ts'
import type { TraceReader } from '../../../../src/tool/telemetry/trace-reader.ts'

const clock = new RealClock()

export class FakeTerminal implements Terminal {
  readonly program = 'troupe'
  readonly environment: Record<string, string | undefined> = {}
  readonly out: string[] = []
  readonly errors: string[] = []
  /** The lines about progress. They depend on real time, so they are not among the `errors`. */
  readonly progress: string[] = []
  drawsProgress = false
  readonly #interrupt = new AbortController()
  readonly #parts: TroupeParts
  readonly troupe: Troupe
  connectedTo: readonly string[] = []
  closed = 0
  /** The chunks of standard input; a text is one chunk. */
  stdin: string | readonly Uint8Array[] = ''
  width = 120
  screen: Screen | undefined
  traces: TraceReader | undefined
  /** Answers in the place of those of the memory driver. */
  replaced: Partial<Pick<Client, 'map'> & Client['cluster']> = {}

  /** @param parts the driver and its time; default: a memory driver in the time of the machine */
  constructor(parts: Partial<TroupeParts> = {}) {
    const { driver = memoryDriver() } = parts
    this.#parts = { clock, scheduler: new RealScheduler(clock), random: new SeededRandom(1), ...parts, driver }
    this.troupe = createTroupe(this.#parts)
  }

  async print(lines: string | readonly string[]): Promise<void> {
    for (const line of [lines].flat()) this.out.push(line)
  }
  async write(): Promise<void> {
    throw new Error('this terminal takes no bytes')
  }
  async localAddresses(): Promise<readonly string[]> {
    return DEV_ADDRESSES
  }
  async connectNode(): Promise<never> {
    throw new Error('the memory driver has no nodes')
  }
  async openBackups(): Promise<never> {
    throw new Error('the memory driver has no backups')
  }
  async openDriver(_addresses: readonly string[]): Promise<FacetDriver> {
    return this.#parts.driver
  }
  printError(line: string): void {
    this.errors.push(line)
  }
  printProgress(line: string): void {
    this.progress.push(line)
  }
  async *input(): AsyncGenerator<Uint8Array> {
    yield* typeof this.stdin === 'string' ? [Buffer.from(this.stdin)] : this.stdin
  }
  interruption(): AbortSignal {
    return this.#interrupt.signal
  }
  interrupt(): void {
    this.#interrupt.abort()
  }
  async connect(addresses: readonly string[], { namespace }: ClientOptions = {}): Promise<Client> {
    this.connectedTo = addresses
    const troupe = namespace === undefined ? this.troupe : createTroupe({ ...this.#parts, namespace })
    const { map = troupe.map.bind(troupe), ...cluster } = this.replaced
    return {
      map,
      queue: (definition) => troupe.queue(definition),
      topic: (definition) => troupe.topic(definition),
      subscribe: (pattern, options) => troupe.subscribe(pattern, options),
      schedule: (queue, id, time, options) => troupe.schedule(queue, id, time, options),
      lock: (name, options) => troupe.lock(name, options),
      rateLimit: (name, rule) => troupe.rateLimit(name, rule),
      transaction: troupe.transaction.bind(troupe),
      observe: (name, options) => troupe.observe(name, options),
      health: (options) => troupe.health(options),
      signal: troupe.signal,
      actors: troupe.actors,
      workflow: troupe.workflow.bind(troupe),
      workflows: troupe.workflows,
      schedules: troupe.schedules,
      cluster: { ...troupe.cluster, ...cluster },
      close: async () => {
        this.closed++
      },
    }
  }
  async openTraces(): Promise<TraceReader> {
    if (this.traces === undefined) throw new Error('this terminal has no traces')
    return this.traces
  }
  /** Runs a command line. Pass words instead of a text if a word contains blanks. */
  run(line: string | readonly string[]): Promise<number> {
    this.out.length = 0
    this.errors.length = 0
    this.progress.length = 0
    return run(typeof line === 'string' ? line.split(' ') : line, this, '1.2.3')
  }
}
