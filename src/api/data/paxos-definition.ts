import type { StandardSchema } from './schema.ts'

/** The definition of a map whose keys are Paxos registers. Made by `defineMap` with `consensus: 'paxos'`. */
export interface PaxosMapDefinition<Value, Input = Value> {
  readonly kind: 'map'
  readonly name: string
  readonly consensus: 'paxos'
  /** Checks the values of the map; undefined if any value is allowed. */
  readonly schema: StandardSchema<Input, Value> | undefined
}

/** Options of a map whose keys are Paxos registers. */
export interface PaxosMapOptions {
  /**
   * `'paxos'`: each key is a register of its own, without a leader. Any node that reaches a majority can read and change
   * it, so the loss of a node causes no pause. Such a map has no watches, fences and transactions, and its values have at
   * most 64 KiB.
   */
  readonly consensus: 'paxos'
}

/** Options of a map whose keys are Paxos registers, and whose values have a schema. */
export interface PaxosSchemaOptions<Schema> extends PaxosMapOptions {
  /** Checks values when they are written and when they are read, as in `MapSchemaOptions`. */
  readonly schema: Schema
}
