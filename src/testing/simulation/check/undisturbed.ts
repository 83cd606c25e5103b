/**
 * Checks the promises that entities give while no process dies and no link is cut: each call succeeds, no handler runs
 * twice, no entity changes its owner during a run, and quick calls wait for nothing but a blocked event loop.
 */

import type { Millis } from '../../../base/time.ts'

/** How long a quick call may take, with a handover of its shard on a slow network. */
const QUICK_MS: Millis = 5000

interface Run {
  readonly call: string
  readonly entity: string
  readonly program: string
}

interface Period {
  readonly from: Millis
  readonly until: Millis
}

export class Undisturbed {
  readonly #broken: string[] = []
  readonly #begun = new Set<string>()
  readonly #running = new Map<string, Run>()
  readonly #pauses: Period[] = []

  /** Notes a run of a handler, which lasts as long as `work`. */
  async run(run: Run, work: () => Promise<void>): Promise<void> {
    const { call, entity, program } = run
    const other = this.#running.get(entity)
    if (this.#begun.has(call)) this.#broken.push(`the handler of ${call} ran twice`)
    if (other !== undefined) this.#broken.push(`${program} took entity ${entity} while ${other.program} ran it`)
    this.#begun.add(call)
    this.#running.set(entity, run)
    await work()
    if (this.#running.get(entity) === run) this.#running.delete(entity)
  }

  /** Blocks the event loop of a program, and notes the pause. */
  block(program: { now(): Millis; block(duration: Millis): Promise<void> }, duration: Millis): Promise<void> {
    this.#pauses.push({ from: program.now(), until: program.now() + duration })
    return program.block(duration)
  }

  failed(call: string, code: string): void {
    this.#broken.push(`${call} failed with ${code}`)
  }

  quickCall(call: string, from: Millis, until: Millis): void {
    const overlaps = this.#pauses.map((pause) => Math.min(until, pause.until) - Math.max(from, pause.from))
    const waited = overlaps.reduce((left, overlap) => left - Math.max(0, overlap), until - from)
    if (waited > QUICK_MS) this.#broken.push(`${call} waited ${Math.round(waited)} ms`)
  }

  judge(): readonly string[] {
    return this.#broken
  }
}
