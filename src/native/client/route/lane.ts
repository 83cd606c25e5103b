/** A list of writes in the order of their calls, from which any write can leave in constant time. See `WriteOrder`. */

interface Numbered {
  /** Later calls have higher numbers. */
  readonly number: number
}

/** The place of a write in a lane. */
export class LaneEntry<Write extends Numbered> {
  readonly operation: Write
  readonly lane: Lane<Write>
  readonly number: number
  previous: LaneEntry<Write> | undefined = undefined
  next: LaneEntry<Write> | undefined = undefined

  constructor(operation: Write, lane: Lane<Write>, number: number) {
    this.operation = operation
    this.lane = lane
    this.number = number
  }
}

/** A lane is in its table for as long as it has writes. */
export class Lane<Write extends Numbered> {
  first: LaneEntry<Write> | undefined = undefined
  last: LaneEntry<Write> | undefined = undefined
  /** How many more writes may leave while an earlier one is under way. */
  allowance: number = Number.POSITIVE_INFINITY
  /** The last write that has come back without effect, until one is executed. It tells why the others wait. */
  setback: Write | undefined = undefined
  readonly #table: Map<string, Lane<Write>>
  readonly #name: string

  private constructor(table: Map<string, Lane<Write>>, name: string) {
    this.#table = table
    this.#name = name
    table.set(name, this)
  }

  static of<Write extends Numbered>(table: Map<string, Lane<Write>>, name: string): Lane<Write> {
    return table.get(name) ?? new Lane(table, name)
  }

  /** Adds a write behind those with the same or a lower number. A write that is not the newest is among the oldest. */
  add(operation: Write, { number }: Numbered = operation): LaneEntry<Write> {
    const entry = new LaneEntry(operation, this, number)
    let next = number < (this.last?.number ?? 0) ? this.first : undefined
    while (next !== undefined && next.number <= number) next = next.next
    this.#connect(next === undefined ? this.last : next.previous, entry)
    this.#connect(entry, next)
    return entry
  }

  /** The entry keeps its `next`. */
  remove({ previous, next }: LaneEntry<Write>): void {
    this.#connect(previous, next)
    if (this.first === undefined) this.#table.delete(this.#name)
  }

  #connect(previous: LaneEntry<Write> | undefined, next: LaneEntry<Write> | undefined): void {
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
  }
}
