/**
 * Checks that all effects of a handler run (a map entry, messages and records) happen together, and once.
 */

export interface OrderRecord {
  readonly type: 'order'
  readonly order: string
  outcome: 'ok' | 'failed' | 'unknown'
}

/** A delivery of a message or record that a handler run emitted. */
export interface EmissionRecord {
  readonly type: 'emission'
  /** The queue or topic. */
  readonly place: string
  readonly id: string
  readonly order: string
  /** The unique name of the handler run. */
  readonly run: string
}

/** The map entry of an order at the end of the simulation. */
export interface EntryRecord {
  readonly type: 'entry'
  readonly order: string
  /** The handler run that set the entry; undefined if there is none. */
  readonly run: string | undefined
}

/** An order whose message became a dead letter. */
export interface DeadOrderRecord {
  readonly type: 'dead'
  readonly order: string
}

/** A handler run that failed after it had emitted messages or records. */
export interface FailedRunRecord {
  readonly type: 'failed-run'
  readonly run: string
}

export type TransactionEvent = OrderRecord | EmissionRecord | EntryRecord | DeadOrderRecord | FailedRunRecord

/**
 * Checks the effects of all handler runs. Returns a sentence for each broken promise. All orders must be done at the
 * end, and all entries read.
 *
 * @param places the queues and topics to which each run emits once
 */
export function checkTransactions(history: readonly TransactionEvent[], places: readonly string[]): readonly string[] {
  const entries = new Map<string, string | undefined>()
  const dead = new Set<string>()
  const failed = new Set<string>()
  const emissions = new Map<string, Map<string, string>>()
  for (const event of history) {
    if (event.type === 'entry') entries.set(event.order, event.run)
    else if (event.type === 'dead') dead.add(event.order)
    else if (event.type === 'failed-run') failed.add(event.run)
    else if (event.type === 'emission') {
      const at = `${event.place} ${event.order}`
      const ids = emissions.get(at) ?? new Map<string, string>()
      emissions.set(at, ids.set(event.id, event.run))
    }
  }
  const broken: string[] = []
  for (const event of history) {
    if (event.type !== 'order') continue
    const { order, outcome } = event
    const run = entries.get(order)
    if (outcome === 'ok' && run === undefined && !dead.has(order))
      broken.push(`${order} was accepted and had no effect`)
    if (outcome === 'failed' && run !== undefined) broken.push(`${order} was worked off although its send had failed`)
    if (run !== undefined && dead.has(order)) broken.push(`${order} is dead and was worked off by ${run}`)
    if (run !== undefined && failed.has(run)) broken.push(`${run} of ${order} failed and has left an entry`)
    for (const place of places) {
      const ids = [...(emissions.get(`${place} ${order}`) ?? [])]
      for (const [id, by] of ids) {
        if (by !== run) broken.push(`${id} in ${place} is of ${by}, and the entry of ${order} of ${run}`)
      }
      if (ids.length > 1) broken.push(`${order} emitted ${ids.length} times to ${place}: ${ids.join(' and ')}`)
      if (run !== undefined && ids.length === 0)
        broken.push(`${run} of ${order} set the entry and emitted nothing to ${place}`)
    }
  }
  return broken
}
