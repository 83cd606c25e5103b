/** The entities of the `bank` workload. */

import { defineEntity } from '../../src/api/entity/definition/define.ts'
import type { EntityDefinition, EntitySelf } from '../../src/api/entity/definition/entity.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import type { Book, Transfer } from './check/bank.ts'

export const ATTEMPTS = 3
const LONG_TIMEOUT = Object.freeze({ timeout: 120_000 })
const TIMERS = Object.freeze({ idle: 300, timerAttempts: ATTEMPTS, timerRetry: fixedDelay(200) })

export interface Teller extends Book {
  /** The transfers whose timers have succeeded, and those whose hook has run. */
  delivered: string[]
  failed: string[]
}

interface Account extends Book {
  /** The transfers that the account takes no more. */
  closed: string[]
}

type Defined<Handlers, Queries = Record<never, never>> = EntityDefinition<
  { readonly [Name in keyof Handlers]: Unbound<Handlers[Name]> },
  { readonly [Name in keyof Queries]: Unbound<Queries[Name]> }
>
type Unbound<Call> = Call extends (...input: infer Input) => infer Result
  ? (self: never, ...input: Input) => Result
  : never

export const account: Defined<
  { deposit: (name: string, sum: number) => void; close: (name: string) => number },
  { book: () => Book }
> = defineEntity('account', {
  state: (): Account => ({ balance: 0, booked: [], closed: [] }),
  ...TIMERS,
  handlers: {
    deposit: ({ state }, name: string, sum: number) => {
      if (!state.closed.includes(name)) book(state, name, sum)
    },
    close: ({ state }, name: string) => {
      state.closed.push(name)
      return state.booked.filter((booked) => booked === name).length
    },
  },
  queries: { book: ({ state }) => state },
})

/** Passes money on, and has no state. */
export const relay: Defined<{ forward: (to: string, name: string, sum: number) => Promise<void> }> = defineEntity(
  'relay',
  {
    state: () => 0,
    ...TIMERS,
    handlers: {
      forward: (self, to: string, name: string, sum: number) =>
        self.entity(account, to).with(LONG_TIMEOUT).deposit(name, sum),
    },
  },
)

export const teller: Defined<
  { pay: (transfer: Transfer) => Promise<void>; order: (transfer: Transfer) => void },
  { book: () => Teller }
> = defineEntity('teller', {
  state: (): Teller => ({ balance: 0, booked: [], delivered: [], failed: [] }),
  ...TIMERS,
  handlers: {
    pay,
    order: (self, transfer: Transfer) =>
      self.setTimer(transfer.name, { delay: 50, handler: 'deliver', input: [transfer] }),
    deliver: async (self, transfer: Transfer) => {
      await pay(self, transfer)
      if (self.attempt <= (transfer.failures ?? 0)) throw new Error('the receipt cannot be printed')
      self.state.delivered.push(transfer.name)
    },
  },
  // Debit the parts that the failed attempts have credited.
  onTimerFailed: async (self, { input }) => {
    const [{ name, sum, to }] = input as readonly [Transfer]
    for (const id of new Set(to))
      for (let left = await self.entity(account, id).with(LONG_TIMEOUT).close(name); left > 0; left--)
        book(self.state, name, -sum)
    self.state.failed.push(name)
  },
  queries: { book: ({ state }) => state },
})

async function pay(self: EntitySelf<Teller>, { name, sum, to }: Transfer): Promise<void> {
  for (const _ of to) book(self.state, name, -sum)
  await Promise.all([
    self.entity(account, to[0]).with(LONG_TIMEOUT).deposit(name, sum),
    self.entity(relay, name).with(LONG_TIMEOUT).forward(to[1], name, sum),
  ])
}

function book(state: Book, name: string, sum: number): void {
  state.balance += sum
  state.booked.push(name)
}

export type Statement = Defined<{ begin: () => void }, { count: () => number }>

/** Counts each second. `isFaulty` says whether a deploy with a faulty `apply` runs, so that no statement can be loaded. */
export function statementOf(isFaulty: () => boolean): Statement {
  return defineEntity('statement', {
    state: () => ({ count: 0 }),
    apply: ({ count }, by: number) => {
      if (isFaulty()) throw new TypeError('this deploy cannot read the events')
      return { count: count + by }
    },
    ...TIMERS,
    handlers: {
      begin: (self) => self.setTimer('tick', { cron: '* * * * * *' }),
      tick: (self) => self.apply(1),
    },
    queries: { count: ({ state }) => state.count },
  })
}

/** A note that the application owns, and goes on changing. */
export interface Note {
  text: string
}

export type Board = Defined<{ pin: (key: string, isNew: boolean) => void }, { texts: () => string[] }>

/** Keeps notes of the application. A handler may destroy the board first. */
export function boardOf(noteOf: (key: string) => Note): Board {
  return defineEntity('board', {
    state: (): Note[] => [],
    ...TIMERS,
    handlers: {
      pin: (self, key: string, isNew: boolean) => {
        if (isNew) self.destroy()
        self.state = isNew ? [noteOf(key)] : [...self.state, noteOf(key)]
      },
    },
    queries: { texts: ({ state }) => state.map(({ text }) => text) },
  })
}
