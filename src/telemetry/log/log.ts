/** The log of a thread: takes reports, drops reports below the level of their module, and passes on the others. */

import { messageOf } from '../../base/error.ts'
import type { WallMillis } from '../../base/time.ts'
import type { LogEvent, LogLevel, LogReport } from './event.ts'
import { LogLevels } from './levels.ts'
import { LimitNotes } from './limits.ts'
import { redactError, redactFailure, redactText } from './redact.ts'

export interface LogPorts {
  readonly wallTime: () => WallMillis
  readonly levels?: LogLevels
  /** Whether events may contain the texts of the application's errors. Default: no. */
  readonly showsErrors?: boolean
}

/** Gets events, such as the application's logger, a store, or another thread. */
export type LogSink = (event: LogEvent) => void

export class Log {
  /** The name of the node in this process, as soon as it is known. */
  node: string | undefined
  readonly levels: LogLevels
  readonly limits: LimitNotes
  readonly #ports: LogPorts
  readonly #show: LogSink
  readonly #exports: LogSink[] = []
  readonly #keepers: LogSink[] = []
  readonly #added = new Set<string>()

  constructor(ports: LogPorts, show: LogSink = () => {}) {
    this.#ports = ports
    this.#show = show
    this.levels = ports.levels ?? new LogLevels()
    this.limits = new LimitNotes({ wallTime: ports.wallTime, add: (report) => this.add(report) })
  }

  /** Shows an event to the people who run this process. Call this directly for an event that another thread keeps. */
  show(event: LogEvent): void {
    this.limits.remember(event)
    this.#show(event)
    this.export(event)
  }

  /** Passes an event on to other systems. Call this directly for an event that another thread has printed. */
  export(event: LogEvent): void {
    for (const send of this.#exports) send(event)
  }

  /** Passes each event that is shown from now on to `send`, too. */
  exportTo(send: LogSink): void {
    this.#exports.push(send)
  }

  /** Passes all events from now on to `keep`, too. */
  attach(keep: LogSink): void {
    this.#keepers.push(keep)
  }

  /** Whether an event of this level would be logged. Ask before composing the message of a frequent event. */
  isEnabled(module: string, level: LogLevel): boolean {
    return this.levels.isEnabled(module, level)
  }

  get showsErrors(): boolean {
    return this.#ports.showsErrors ?? false
  }

  add(report: LogReport): void {
    if (!this.isEnabled(report.module, report.level)) return
    this.pass({ time: this.#ports.wallTime(), ...report, message: redactText(report.message) })
  }

  /** Adds only the first report with its code and this key. Keys must be few, so never take them from data. */
  addOnce(key: string, report: LogReport): void {
    if (this.#added.size < this.#added.add(`${report.code} ${key}`).size) this.add(report)
  }

  /** Passes on an event of another thread, which has a level and is redacted already. */
  pass(reported: LogEvent): void {
    const event = this.node === undefined ? reported : { node: this.node, ...reported }
    this.show(event)
    this.keep(event)
  }

  /** Keeps an event that was shown already. */
  keep(event: LogEvent): void {
    for (const keep of this.#keepers) keep(event)
  }

  /** Describes an error of the application for the message of an event. */
  describe(error: unknown, describe: (error: unknown) => string = String): string {
    return this.showsErrors ? describe(error) : redactError(error)
  }

  /** Likewise for the error of a call that Troupe itself has made. */
  explain(error: unknown): string {
    return this.showsErrors ? messageOf(error) : redactFailure(error)
  }
}
