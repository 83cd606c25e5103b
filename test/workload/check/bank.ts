/** Checks money that has moved between entities: the sum, and how often each transfer was booked. */

export interface Transfer {
  readonly name: string
  readonly sum: number
  /** The accounts that get the sum: the first one directly, the second one through another entity. */
  readonly to: readonly [string, string]
  /** How many attempts of its timer fail; undefined if a call makes the transfer. */
  readonly failures: number | undefined
}

/** The state of an entity that has money. */
export interface Book {
  balance: number
  /** The names of the transfers that have changed the balance, once for each change. */
  booked: string[]
}

export interface BankFacts {
  readonly transfers: readonly Transfer[]
  /** The names of the transfers whose calls have succeeded. */
  readonly confirmed: ReadonlySet<string>
  readonly payers: readonly Book[]
  readonly payees: readonly Book[]
}

/**
 * Returns a sentence for each broken promise. A call that has failed may have credited money without its debit, as the
 * guide says. A timer never leaves such a surplus.
 */
export function checkBank({ transfers, confirmed, payers, payees }: BankFacts): readonly string[] {
  const broken: string[] = []
  const [debits, credits] = [countsOf(payers), countsOf(payees)]
  let surplus = 0
  for (const { name, sum, to, failures } of transfers) {
    const [debited, credited] = [debits.get(name) ?? 0, credits.get(name) ?? 0]
    const isCutShort = failures === undefined && debited === 0 && !confirmed.has(name)
    if (isCutShort) surplus += credited * sum
    if (credited > to.length || (credited !== debited && !isCutShort))
      broken.push(`transfer ${name} to ${to.length} accounts was debited ${debited} and credited ${credited} times`)
    else if (failures === undefined && confirmed.has(name) && debited !== to.length)
      broken.push(`transfer ${name} was confirmed, but not made`)
  }
  const total = [...payers, ...payees].reduce((all, { balance }) => all + balance, 0)
  return total === surplus ? broken : [...broken, `the balances add up to ${total} instead of ${surplus}`]
}

function countsOf(books: readonly Book[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const { booked } of books) for (const name of booked) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}
