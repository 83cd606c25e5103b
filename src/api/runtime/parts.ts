import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type { LastCall } from '../../call/caller-stack.ts'
import type { SpanExchange } from '../../contract/contract.ts'
import type { Combination } from '../../contract/middleware/combined.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { TracerPorts } from '../../telemetry/trace/tracer.ts'
import type { ActorPorts } from '../actor/actors.ts'
import type { Predecessor } from '../data/hot-reload.ts'
import type { EntityDefinition } from '../entity/definition/entity.ts'
import type { AsyncContexts } from '../entity/run/context.ts'
import type { Around } from '../message/around.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import type { MetricSource } from './metrics.ts'
import type { Opening } from './opening.ts'

/** The parts from which a Troupe is made: its driver, and its access to clock, node and threads. */
export interface TroupeParts extends TimePorts {
  readonly driver: Combination
  /** The driver's own, if its errors name their callers. */
  readonly lastCall?: LastCall
  /** Set if the program lives for one call of `workDue`. */
  readonly isBrief?: boolean
  /** Present if the driver is not ready yet. */
  readonly opening?: Opening | undefined
  readonly random: Random
  /** The namespace of the program; see `namespacedDriver`. Default: none. */
  readonly namespace?: string
  readonly entities?: readonly EntityDefinition[]
  readonly workflows?: readonly WorkflowDefinition[]
  readonly around?: Around | undefined
  /** The open Troupes of this process on the same node, whose handlers this one replaces; see `HotReload`. */
  readonly troupes?: Set<Predecessor> | undefined
  /** Lets the node in this process finish its work and hand over its leaderships. Absent if there is none. */
  readonly drain?: (timeout: Millis) => Promise<void>
  /** Tells that node when it must stop, so that its data can move while handlers finish. */
  readonly announceStop?: (timeout: Millis) => void
  /** Lets the health checks of this process fail. Returns whether somebody uses them. */
  readonly retire?: () => boolean
  /** Ends the engine and the threads that were started together with the driver. Called when the driver has closed. */
  readonly close?: () => Promise<void>
  /** Aborts with the error of the engine if the engine fails. */
  readonly failed?: AbortSignal
  /** Has the name by which people know this program. */
  readonly program?: { readonly name: string }
  /** The parts that make spans. Without them, this program makes no spans. */
  readonly tracing?: Omit<TracerPorts, 'clock' | 'scheduler' | 'random' | 'exporter'>
  /** Takes the spans of this program. Default: the driver does. */
  readonly spans?: SpanExchange | undefined
  /** Called before the first actor or worker begins, and perhaps again later. */
  readonly handling?: () => void
  /** Calls `giveBack` before a signal ends the process, until the returned function is called. */
  readonly beforeTermination?: (giveBack: () => Promise<void>) => () => void
  /** Finds out which actor's code runs; see `ActorPorts`. */
  readonly trackProcesses?: ActorPorts['trackProcesses']
  /** Gives the handlers of entities the async contexts of their callers. */
  readonly contexts?: AsyncContexts
  /** Starts threads for isolated actors; see `ActorPorts`. */
  readonly startThread?: ActorPorts['startThread']
  /**
   * The name under which programs join: only programs with the same name see each other. Default: that of all
   * applications.
   */
  readonly room?: string
  /** Where this process keeps its counters, from which metrics are made. */
  readonly metrics?: MetricSource
  /** Gets events that no call can report, such as the end of a worker. */
  readonly log?: Log
}
