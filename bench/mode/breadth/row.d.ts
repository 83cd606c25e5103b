import type { Stage } from './stage.mjs'

/** Works for about so many seconds, checks each result, and resolves with the number of units that it has done. */
export type Turn = (seconds: number) => Promise<number>

/** Prepares one program of a row, for the size `n`. */
export type Side = (stage: Stage, n: number) => Turn | Promise<Turn>

export interface Row {
  /** The interface, the feature and the call, with dots between them. */
  readonly name: string
  /** The unit of work, such as `job` or `key`. The table shows the cost of one unit. */
  readonly unit: string
  /** The smaller size, and what it counts. The larger size is ten times as much. */
  readonly size: readonly [n: number, what: string]
  /** The name of the baseline in the table, such as `Redis: MGET`. */
  readonly beside: string
  readonly ours: Side
  readonly plain: Side
}

/** The microseconds of processor time for one unit, at both sizes. */
export type Costs = Readonly<Record<'ours' | 'plain', readonly [small: number, large: number]>>
