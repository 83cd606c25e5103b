/** Ballots order all attempts to change a register. No two attempts have the same ballot. */

export interface Ballot {
  readonly round: number
  /** The random number of the proposer, which it draws at each start. */
  readonly proposer: number
}

export const NO_BALLOT: Ballot = { round: 0, proposer: 0 }

/** Returns a negative number if `one` comes before `other`, and 0 if they are equal. */
export function compareBallots(one: Ballot, other: Ballot): number {
  return one.round - other.round || one.proposer - other.proposer
}
