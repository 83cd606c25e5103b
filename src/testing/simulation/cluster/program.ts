/** Runs the programs of a workload, each on a computer of its own. They can be killed, suspended and started again. */

import type { EntityDefinition } from '../../../api/entity/definition/entity.ts'
import { createTroupe } from '../../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { WorkflowDefinition } from '../../../api/workflow/definition/workflow.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { NativeDriver } from '../../../native/client/native.ts'
import type { NoteFile } from '../../../native/client/queue/notes.ts'
import { Computer } from '../world/computer.ts'
import type { EventQueue } from '../world/event-queue.ts'
import { EXILE_FAULT, type Scenario } from '../world/scenario.ts'
import type { SimulatedCluster } from './cluster.ts'

export interface Program {
  readonly name: string
  /**
   * Runs the program until it returns, and again after it was killed. The simulation fails if this function rejects.
   */
  run(troupe: Troupe, context: ProgramContext): Promise<void>
  /** Whether the simulation never kills or suspends this program. */
  readonly isSpared?: boolean
  /** How much longer each frame takes between the program and a node. Default 0. */
  readonly lagMs?: Millis
  /** Whether the program makes spans, if somebody collects them. */
  readonly isTraced?: boolean
  /** The entities that the program runs. */
  readonly entities?: readonly EntityDefinition[]
  /** The workflows that the program executes. */
  readonly workflows?: readonly WorkflowDefinition[]
}

export interface ProgramContext {
  /** The name of the program with the number of its start: unique in a simulation. */
  readonly name: string
  readonly computer: Computer
  readonly driver: NativeDriver
  readonly random: SeededRandom
  /** Aborts when the faults are over: the program must start no new work. */
  readonly closing: AbortSignal
  /** Aborts when all work is done: the program must return. */
  readonly ending: AbortSignal
  /** The exact virtual time in milliseconds, without the error of any computer's clock. */
  readonly now: () => Millis
  readonly sleep: (duration: Millis) => Promise<void>
  /** Blocks the program's event loop, as a computation does. Its other threads continue. */
  readonly block: (duration: Millis) => Promise<void>
  /** Kills or suspends the program after `delay`, for `duration`. Does nothing once the faults are over. */
  readonly interrupt: (fault: 'kill' | 'stall', delay: Millis, duration: Millis) => void
  /** Opens another Troupe, which runs these entities and workflows. */
  readonly open: (definitions: readonly (EntityDefinition | WorkflowDefinition)[]) => Troupe
}

/** One program through all its starts. */
interface ProgramState {
  readonly program: Program
  readonly beside: readonly NodeId[]
  /** The file on the disk of its node in which its driver takes notes; undefined when the program is a client. */
  readonly notes: SimulatedNotes | undefined
  computer: Computer | undefined
  /**
   * Tells the program when the faults are over. Each start has a new controller, so that a killed program gets no
   * signal.
   */
  closing: AbortController
  ending: AbortController
  starts: number
  isRunning: boolean
}

export class SimulatedPrograms {
  readonly #cluster: SimulatedCluster
  readonly #states: readonly ProgramState[]
  #isClosing = false

  /**
   * Creates the programs. Every second one uses only one node, as an embedded application does. The others connect to
   * each leader. With the fault `exile`, all programs that can be killed use one node.
   */
  constructor(cluster: SimulatedCluster, programs: readonly Program[]) {
    this.#cluster = cluster
    const { nodes, scenario } = cluster
    const isExiled = scenario.faults.includes(EXILE_FAULT)
    this.#states = programs.map((program, at) => {
      const isEmbedded = at % 2 === 1 || (isExiled && program.isSpared !== true)
      return {
        program,
        beside: isEmbedded ? nodes.slice(at % nodes.length, (at % nodes.length) + 1) : nodes,
        notes: isEmbedded ? new SimulatedNotes() : undefined,
        computer: undefined,
        closing: new AbortController(),
        ending: new AbortController(),
        starts: 0,
        isRunning: false,
      }
    })
  }

  get running(): readonly string[] {
    return this.#states.filter(({ isRunning }) => isRunning).map(({ program }) => program.name)
  }

  /** The names of the programs that may be killed and suspended. */
  get victims(): readonly string[] {
    return this.#states.filter(({ program }) => program.isSpared !== true).map(({ program }) => program.name)
  }

  start(): void {
    for (const { program } of this.#states) this.restart(program.name)
  }

  close(): void {
    this.#isClosing = true
    for (const { closing } of this.#states)
      closing.abort(new Error('the simulation has stopped its faults: programs start no new work'))
  }

  end(): void {
    for (const { ending } of this.#states) ending.abort(new Error('the simulation ends, because all work is done'))
  }

  /** Ends a program at once, as `kill -9` does. */
  kill(name: string): void {
    const state = this.#state(name)
    if (!state.isRunning || state.computer === undefined) return
    this.#cluster.trace.record(`kill ${name}`)
    state.isRunning = false
    this.#cluster.abandon(state.computer)
    state.computer = undefined
  }

  restart(name: string): void {
    const state = this.#state(name)
    if (state.computer !== undefined) return
    const { queue } = this.#cluster
    const computer = new Computer(queue, `${name}-${++state.starts}`)
    computer.lagMs = state.program.lagMs ?? 0
    state.computer = computer
    state.isRunning = true
    state.closing = new AbortController()
    state.ending = new AbortController()
    if (this.#isClosing)
      state.closing.abort(new Error('the simulation has stopped its faults: programs start no new work'))
    const random = this.#cluster.fork()
    const driver = this.#cluster.connect(computer, state.beside, undefined, state.notes)
    const { entities = [], workflows = [], isTraced = false } = state.program
    const troupe = createTroupe({
      driver,
      clock: computer,
      scheduler: computer,
      random: random.fork(),
      entities,
      workflows,
      ...(isTraced ? { tracing: { service: computer.name } } : {}),
    })
    const context: ProgramContext = {
      name: computer.name,
      computer,
      driver,
      random,
      closing: state.closing.signal,
      ending: state.ending.signal,
      now: () => queue.now(),
      sleep: (duration) => new Promise((resolve) => void computer.at(computer.now() + duration, resolve)),
      block: (duration) => computer.block(duration),
      interrupt: (fault, delay, duration) =>
        void queue.at(queue.now() + delay, () => {
          if (state.computer === computer && !this.#isClosing) this.interrupt(name, fault, duration)
        }),
      open: (definitions) =>
        createTroupe({
          random: random.fork(),
          driver: this.#cluster.connect(computer, state.beside),
          clock: computer,
          scheduler: computer,
          entities: definitions.filter((each) => each.kind === 'entity'),
          workflows: definitions.filter((each) => each.kind === 'workflow'),
        }),
    }
    computer.defer(() => void this.#run(state, computer, () => state.program.run(troupe, context)))
  }

  /** Kills or suspends a program, and lets it run again after a while. */
  interrupt(name: string, fault: 'kill' | 'stall', duration: Millis): void {
    const { queue } = this.#cluster
    if (fault === 'kill') this.kill(name)
    else this.stall(name)
    queue.at(queue.now() + duration, () => (fault === 'kill' ? this.restart(name) : this.resume(name)))
  }

  /** Suspends a program, as when its computer sleeps. */
  stall(name: string): void {
    this.#cluster.trace.record(`stall ${name}`)
    this.#state(name).computer?.pause()
  }

  resume(name: string): void {
    this.#state(name).computer?.resume()
  }

  async #run(state: ProgramState, computer: Computer, task: () => Promise<void>): Promise<void> {
    try {
      await task()
    } catch (error) {
      this.#cluster.failure ??= error
    }
    if (state.computer === computer) state.isRunning = false
  }

  #state(name: string): ProgramState {
    const state = this.#states.find(({ program }) => program.name === name)
    if (state === undefined) throw new RangeError(`the simulation has no program '${name}'`)
    return state
  }
}

/** The mean time between two faults of programs. */
const EVERY_MS: Millis = 3000
const LONGEST_ABSENCE_MS: Millis = 4000
/** The longest time for which a program is suspended: more than three times the shortest leases of the workloads. */
const LONGEST_STALL_MS: Millis = 12_000

/** Kills and suspends programs at random, and restarts or resumes each after a while. */
export class ProgramNemesis {
  readonly #programs: SimulatedPrograms
  readonly #ports: { readonly queue: EventQueue; readonly random: SeededRandom }
  readonly #kinds: readonly ('kill' | 'stall')[]
  #hasStopped = false
  faults = 0

  constructor(
    programs: SimulatedPrograms,
    scenario: Scenario,
    ports: { readonly queue: EventQueue; readonly random: SeededRandom },
  ) {
    this.#programs = programs
    this.#ports = ports
    this.#kinds = scenario.faults.filter((kind) => kind === 'kill' || kind === 'stall')
  }

  start(): void {
    const { queue, random } = this.#ports
    if (this.#kinds.length === 0) return
    queue.at(queue.now() - EVERY_MS * Math.log(1 - random.next()), () => {
      if (this.#hasStopped) return
      this.#inject()
      this.start()
    })
  }

  /** Injects no more faults, and lets every program run again. */
  stop(): void {
    this.#hasStopped = true
    for (const name of this.#programs.victims) {
      this.#programs.resume(name)
      this.#programs.restart(name)
    }
  }

  #inject(): void {
    const { random } = this.#ports
    const { victims } = this.#programs
    const kind = this.#kinds[random.below(this.#kinds.length)]
    const name = victims[random.below(victims.length)]
    if (kind === undefined || name === undefined) return
    this.faults++
    this.#programs.interrupt(name, kind, 50 + random.next() * (kind === 'kill' ? LONGEST_ABSENCE_MS : LONGEST_STALL_MS))
  }
}

const BYTES = 16 * 1024

/** A simulated file for the messages that a process has started. It keeps its content when the process dies. */
export class SimulatedNotes implements NoteFile {
  readonly size: number = BYTES
  readonly #content = new Uint8Array(BYTES)

  read(): Uint8Array {
    return this.#content.slice()
  }

  write(position: number, bytes: Uint8Array): void {
    this.#content.set(bytes, position)
  }
}
