/** The name of a program, and its settings for OpenTelemetry. */

import { hostname } from 'node:os'
import { basename, extname } from 'node:path'
import { threadId } from 'node:worker_threads'
import { type CollectorOptions, NO_EXPORTS } from '../../telemetry/export/settings.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { programName } from '../../telemetry/span.ts'
import { COMMAND } from '../system/command.ts'
import { cleanEnvironment } from '../system/variables.ts'
import { hasTracerProvider, openTelemetry } from './otel.ts'
import { type OtelSettings, readOtel } from './settings.ts'

/** How many programs this thread has opened. */
let opened = 0

export class ProgramTelemetry {
  readonly otel: OtelSettings
  /** The name that all replicas of the program share. */
  readonly service: string
  /** Whether an option names a collector, and not only a variable. */
  readonly hasOption: boolean
  readonly #log: Pick<Log, 'node'>
  readonly #process: string

  /** @param log learns the name of the program's node */
  constructor(options: CollectorOptions, log: Pick<Log, 'node'>) {
    this.hasOption = (options.otlp ?? options.zipkin) !== undefined
    const otel = readOtel(cleanEnvironment(process.env), options, hasTracerProvider(openTelemetry()))
    this.otel = COMMAND.isClient && !this.hasOption ? { ...otel, exports: NO_EXPORTS, warnings: [] } : otel
    const [, entry = 'node'] = process.argv
    this.service = otel.resource['service.name'] || (COMMAND.isRunning ? 'troupe' : basename(entry, extname(entry)))
    this.#log = log
    const more = `${threadId === 0 ? '' : `/${threadId}`}${opened++ === 0 ? '' : `#${opened}`}`
    this.#process = `${hostname()}:${process.pid}${more}`
  }

  /** Tells the replicas of a service apart: the name of the program's node, or else its host and process. */
  get instance(): string {
    return this.otel.resource['service.instance.id'] || (this.#log.node ?? this.#process)
  }

  get name(): string {
    return programName(this)
  }
}
