/** A program on the memory driver and in virtual time, which a test can kill at any moment. */

import type { AsyncContexts } from '../../api/entity/run/context.ts'
import { createTroupe } from '../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import type { WorkflowDefinition } from '../../api/workflow/definition/workflow.ts'
import type { Random } from '../../base/random.ts'
import type { TransactionEffect } from '../../contract/contract.ts'
import type { MemoryDriver } from '../memory/memory.ts'
import { Computer } from '../simulation/world/computer.ts'

export interface ProgramPorts {
  readonly driver: MemoryDriver
  readonly computer: Computer
  readonly random: Random
  readonly contexts: AsyncContexts
  /** Called after each commit, before the program learns of it. */
  readonly committed: (effects: readonly TransactionEffect[]) => Promise<void>
}

/** A computer on which Troupe behaves as under fake timers: it polls nothing, and does not pause after a conflict. */
export class TestComputer extends Computer {
  readonly isFaked = true
}

export class KillableProgram {
  readonly troupe: Troupe
  readonly #computer: Computer
  readonly #death = new AbortController()

  constructor(ports: ProgramPorts, workflows: readonly WorkflowDefinition[]) {
    const { computer, contexts, random } = ports
    this.#computer = computer
    this.troupe = createTroupe({
      driver: this.#connect(ports),
      clock: computer,
      scheduler: computer,
      // Ids come from `below`, and the jitter of retries from `next`. A kill must not change the length of a pause.
      random: { below: (limit) => random.below(limit), next: () => 0.5 },
      contexts,
      workflows,
    })
  }

  /** The program commits nothing any more, and loses its peers, messages and locks at once. */
  kill(): void {
    this.#computer.powerOff()
    this.#death.abort()
  }

  #connect({ driver, committed }: ProgramPorts): MemoryDriver {
    const { locks, peers, queues, transactions } = driver
    const { signal: death } = this.#death
    const ends: (() => void)[] = []
    death.addEventListener('abort', () => {
      for (const end of ends) end()
    })
    const orDeath = (signal: AbortSignal | undefined): AbortSignal =>
      AbortSignal.any(signal ? [signal, death] : [death])
    return {
      ...driver,
      peers: {
        join: (...given) => {
          const membership = peers.join(...given)
          ends.push(() => membership.leave())
          return membership
        },
      },
      locks: replacing(locks, {
        acquire: async (name, options) => {
          const hold = await locks.acquire(name, options)
          ends.push(() => void hold.release({}))
          if (death.aborted) await hold.release({})
          return death.aborted ? never() : hold
        },
      }),
      queues: replacing(queues, {
        consume: (queue, options) => queues.consume(queue, { ...options, signal: orDeath(options.signal) }),
      }),
      transactions: replacing(transactions, {
        commit: async (place, effects, options) => {
          if (death.aborted) return never()
          const written = await transactions.commit(place, effects, options)
          await committed(effects)
          return death.aborted ? never() : written
        },
      }),
    }
  }
}

/** The result of a call whose program is dead. */
export function never(): Promise<never> {
  return new Promise(() => {})
}

/** Returns an object with other members in the place of some of its own. */
export function replacing<Original extends object>(original: Original, members: Partial<Original>): Original {
  return new Proxy(original, {
    get: (target, name): unknown => {
      const member: unknown = Reflect.get(members, name) ?? Reflect.get(target, name, target)
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
}
