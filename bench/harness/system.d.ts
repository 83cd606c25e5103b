/**
 * The interface of a system that the bench can measure: how to start its servers, and how a client does one operation.
 */

import type { Site } from './site.mjs'

export type WorkloadName =
  | 'map.set'
  | 'map.set eventual'
  | 'map.set feed'
  | 'map.get linearizable'
  | 'map.get cached'
  | 'map.increment'
  | 'transaction'
  | 'queue.send'
  | 'queue.send keyed'
  | 'queue.sendAll'
  | 'queue.receive+ack'
  | 'queue.roundtrip'
  | 'topic.publish'
  | 'topic.consume'
  | 'lock'
  | 'entity.call'

export interface Cell {
  readonly workload: WorkloadName
  readonly inflight: number
  readonly seconds: number
  /** Whether the client only makes calls, and measures nothing. */
  readonly isWarmUp?: boolean
}

export type Operation = (worker: number, sequence: number) => Promise<unknown>

/** A measurement that is ready to start. */
export interface Run {
  readonly operation: Operation
  /** How many operations one call does at once. Calls then run one after the other. */
  readonly batch?: number
  /** Stores more items, for a workload that consumes them. */
  fill?(count: number): Promise<void>
  /** Stops consumers and deletes what is left. */
  end?(): Promise<void>
}

export interface SystemClient {
  begin(cell: Cell): Run | Promise<Run>
  /** Closes the client, if its process goes on. */
  close?(): Promise<void>
}

export interface System {
  readonly name: string
  readonly workloads: readonly (WorkloadName | 'workflow')[]
  /** The settings that differ from the system's defaults. */
  readonly settings?: string
  /** Names a program that is missing on this machine, and how to install it; undefined if the system can run. */
  missing(): string | undefined
  /** Starts the servers. Another process passes the result to `connect`. */
  serve(site: Site, profileDirectory: string | undefined): Promise<unknown>
  /** A command that runs the client's process where it reaches the servers. */
  launcherOf?(connection: unknown): string[]
  connect(connection: unknown): Promise<SystemClient>
}
