/** Asks all programs of the cluster about their actors, for people and tools. */

import type { Duration } from '../../../base/duration.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { LogLevel } from '../../../telemetry/log/event.ts'
import { CALL_OPTIONS, checkedCall } from '../../data/call.ts'
import { endOfCall, within } from '../../data/waiting.ts'
import { censusOf, findActors, type ProgramActors } from '../inspect/census.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Program } from '../process/program.ts'
import type { GlobalNames } from './names.ts'
import type { ActorPeers } from './peers.ts'
import type { Questions } from './signal.ts'

/** How long to wait for the answer of a program. After that, the program counts as silent. */
const TIMEOUT_MS: Millis = 2000

export class ActorSurvey {
  readonly #program: Program
  readonly #programs: ActorPeers
  readonly #names: GlobalNames

  constructor(program: Program, programs: ActorPeers, names: GlobalNames) {
    this.#program = program
    this.#programs = programs
    this.#names = names
  }

  async actors(options: CallOptions<Duration>): Promise<readonly ProgramActors[]> {
    const answers = await this.#ask('troupe.actors.list', options, ['actors'])
    const others = answers.map(([program, answer]) =>
      answer === undefined
        ? { program, isSilent: true, count: 0, lost: 0, losses: [], actors: [] }
        : (answer as Omit<ProgramActors, 'isSilent'>),
    )
    return [censusOf(this.#program), ...others].map((each) => ({ isSilent: false, ...each }))
  }

  async find(text: string, options: CallOptions<Duration>): Promise<readonly ActorRef[]> {
    const named = await this.#names.lookup(text, options)
    if (named !== undefined) return [named]
    const answers = await this.#ask('troupe.actors.find', options, ['find', text])
    const found = answers.flatMap(([, answer]) => (answer ?? []) as readonly ActorRef[])
    return [...findActors(this.#program, text), ...found]
  }

  /**
   * Sets a log level in all programs: those without a node have log modules, too, such as the types of their actors.
   * Resolves with the programs that did not answer.
   */
  async setLogLevel(module: string, level: LogLevel, options: CallOptions<Duration>): Promise<readonly string[]> {
    this.#program.ports.log.levels.set(module, level)
    const answers = await this.#ask('troupe.cluster.setLogLevel', options, ['level', module, level])
    return answers.flatMap(([program, answer]) => (answer === undefined ? [program] : []))
  }

  /** The answers of the other programs, by their ids; undefined from those that are silent. */
  async #ask(
    what: string,
    given: CallOptions<Duration>,
    question: Questions[keyof Questions],
  ): Promise<readonly (readonly [string, unknown])[]> {
    const options = checkedCall(what, given, CALL_OPTIONS)
    const world = this.#program
    await within(this.#programs.join(), `\`${what}\``, endOfCall(world, options), world)
    const timeout = Math.min(TIMEOUT_MS, options.timeout ?? TIMEOUT_MS)
    const asked = this.#programs.all.map(async ({ id }) => {
      const answer = this.#programs.ask(id, question, timeout)
      return answer.then(
        (value) => [[id, value] as const],
        // Only a program that does not answer in time counts as silent. One that has left is omitted.
        (error: unknown) => (isTroupeError(error, 'TIMEOUT') ? [[id, undefined] as const] : []),
      )
    })
    return (await within(Promise.all(asked), `\`${what}\``, endOfCall(world, options), world)).flat()
  }
}
