/** Reports crashed actors and lost messages to the people who run the program. */

import { required } from '../../base/assert.ts'
import type { Clock, Millis, Scheduler } from '../../base/time.ts'
import type { LogReport } from '../../telemetry/log/event.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { Envelope } from './process/envelope.ts'
import { describeReason, type ExitReason, isOrderly } from './process/exit-reason.ts'
import type { Process } from './process/process.ts'
import type { KillCause, ProgramObserver } from './process/program.ts'
import type { Target } from './process/target.ts'

/** The time within which equal reports become one event of the log, with their number. */
const PAUSE_MS: Millis = 10_000
/** The exit reasons that Troupe itself gives. */
const ORDINARY: ReadonlySet<unknown> = new Set(['normal', 'shutdown', 'killed', 'noproc', 'noconnection'])
/** How many different reports are logged within this time at most. */
const MOST_REPORTS = 50

const KILL_CAUSES: Readonly<Record<KillCause, string>> = {
  drain: 'the `timeout` of `drain` has passed: allow more time, or let handlers and `terminate` do less',
  shutdown:
    'the time `shutdown` of their supervisor has passed: allow more time, or let handlers and `terminate` do less',
  signal: 'an exit signal came during the shutdown: give them `trapExits: true`, so that `terminate` runs',
}

interface ReportPorts {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly log: Log
}

export class ActorReports implements ProgramObserver {
  readonly #ports: ReportPorts
  /** How often each report was repeated since it was logged. */
  readonly #repeated = new Map<string, number>()
  /** How many reports were left out because of the limit. */
  #omitted = 0
  /** How many actors were killed just now, by cause and type. */
  readonly #killed = new Map<string, number>()

  constructor(ports: ReportPorts) {
    this.#ports = ports
  }

  spawned({ type, id }: Process): void {
    this.#trace(type, 'ACTOR_STARTED', () => `${type} ${id} has started`)
  }

  /** Logs nothing about a failed start, because the caller of `spawn` gets the reason. */
  notStarted(type: string, reason: ExitReason): void {
    this.#trace(type, 'ACTOR_NOT_STARTED', () => `${type} has not started: ${this.#describe(reason)}`)
  }

  notRestarted(type: string, reason: ExitReason): void {
    const message = `${type} has crashed while its supervisor started it again: ${this.#describe(reason)}`
    this.#report({ level: 'error', module: `actor:${type}`, code: 'ACTOR_CRASHED', message })
  }

  gaveUp({ type }: Process, child: string): void {
    const remedy = 'see why it crashes, or give it a `backOff`, a larger `intensity` or a supervisor of its own'
    const message = `supervisor ${type} ends with all its children, because '${child}' crashed too often: ${remedy}`
    this.#report({ level: 'error', module: `actor:${type}`, code: 'RESTART_LIMIT', message })
  }

  ended({ type, id, reason }: Process, hasRun: boolean): void {
    if (!hasRun) return
    if (!isOrderly(reason) && !ORDINARY.has(reason)) {
      const message = `${type} has crashed: ${this.#describe(reason)}`
      this.#report({ level: 'error', module: `actor:${type}`, code: 'ACTOR_CRASHED', message })
    } else this.#trace(type, 'ACTOR_ENDED', () => `${type} ${id} has ended: ${this.#describe(reason)}`)
  }

  /** Logs one event for the actors that end together. It waits for no timer, because the process may be about to end. */
  killed(type: string, cause: KillCause): void {
    const key = `${cause} ${type}`
    const before = this.#killed.get(key) ?? 0
    this.#killed.set(key, before + 1)
    if (before > 0) return
    void Promise.resolve().then(() => {
      const count = this.#killed.get(key)
      this.#killed.delete(key)
      const message = `actors of the type ${type} have ended without their clean-up (${count}), because ${KILL_CAUSES[cause]}`
      this.#report({ level: 'warn', module: `actor:${type}`, code: 'ACTOR_KILLED', message })
    })
  }

  discarded(envelope: Envelope, { type }: Pick<Target, 'type'>, why: string): void {
    const subject = envelope.name === '' ? 'a message' : `\`${envelope.name}\``
    const message = `${subject} for ${type} is lost: ${why}`
    this.#report({ level: 'warn', module: `actor:${type}`, code: 'DEAD_LETTER', message })
  }

  /** Describes an exit reason. The text of an application's reason appears only with `logErrors: 'shown'`. */
  #describe(reason: ExitReason): string {
    return typeof reason === 'string' && ORDINARY.has(reason)
      ? reason
      : this.#ports.log.describe(reason, describeReason)
  }

  #trace(type: string, code: string, describe: () => string): void {
    const module = `actor:${type}`
    const { log } = this.#ports
    if (log.isEnabled(module, 'debug')) log.add({ level: 'debug', module, code, message: describe() })
  }

  /** Logs the first of equal reports at once, and the number of the others after a while. */
  #report(report: LogReport): void {
    const { message } = report
    const repeated = this.#repeated.get(message)
    if (repeated === undefined && this.#repeated.size >= MOST_REPORTS) {
      this.#omit()
      return
    }
    this.#repeated.set(message, (repeated ?? -1) + 1)
    if (repeated !== undefined) return
    this.#ports.log.add(report)
    this.#await(report)
  }

  #await(report: LogReport): void {
    const { clock, scheduler, log } = this.#ports
    const { message } = report
    scheduler.at(clock.now() + PAUSE_MS, () => {
      const repeated = required(this.#repeated.get(message), 'the count of a report')
      this.#repeated.delete(message)
      if (repeated === 0) return
      log.add({ ...report, message: `${message} (${repeated} more in ${PAUSE_MS / 1000} s)` })
      this.#repeated.set(message, 0)
      this.#await(report)
    })
  }

  #omit(): void {
    const { clock, scheduler, log } = this.#ports
    this.#omitted++
    if (this.#omitted > 1) return
    scheduler.at(clock.now() + PAUSE_MS, () => {
      const message = `${this.#omitted} more reports of actors in ${PAUSE_MS / 1000} s were left out`
      this.#omitted = 0
      log.add({ level: 'warn', module: 'actor', code: 'REPORTS_OMITTED', message })
    })
  }
}
