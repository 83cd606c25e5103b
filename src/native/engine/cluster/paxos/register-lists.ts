/** Answers calls that list registers with their values. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Millis, TimePorts } from '../../../../base/time.ts'
import { type ListedRegister, type RegisterListCall, writeRegisterPage } from '../../../format/wire/register.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { KeyPage } from '../../protocol/paxos/listing.ts'
import type { Paxos } from '../../protocol/paxos/paxos.ts'
import type { Outcome } from '../../protocol/paxos/request.ts'
import { NO_BYTES } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'
import { NO_QUORUM } from './register-caller.ts'

/** The most registers of an answer, which has at most 64 KiB for each. */
const PAGE_REGISTERS = 100
/** The most keys of an answer without values, which has at most 4 KiB for each. */
const PAGE_KEYS = 1000

/** How often a node without acceptors looks whether it knows that there are none. */
const LOOK_MS: Millis = 20
/** The most calls that wait for that. */
const WAITING_LIMIT = 1024

interface ListPorts extends TimePorts {
  /** The last time at which the cluster certainly had no acceptors; -Infinity if this node knows of no such time. */
  unusedAt(): Millis
  readonly guard: (task: () => void) => void
  /** Asks for a call of `flush` at the end of this turn of the event loop. */
  readonly schedule: () => void
}

export class RegisterLists {
  readonly #core: Paxos
  readonly #ports: ListPorts
  #waiting = 0

  constructor(core: Paxos, ports: ListPorts) {
    this.#core = core
    this.#ports = ports
  }

  answer(source: ReplyTarget, id: number, call: RegisterListCall, since: Millis = this.#ports.clock.now()): void {
    const now = this.#ports.clock.now()
    const deadline = since + call.waitMs
    const refuse = (): void => source.reply(id, REPLY.refused, NO_QUORUM)
    const done = (outcome: KeyPage | 'no-quorum'): void => {
      if (outcome === 'no-quorum') refuse()
      else if (call.isBare) answered(outcome, outcome.keys.map(bareRegister))
      else this.#read(outcome, deadline, (registers) => answered(outcome, registers))
    }
    const answered = ({ next }: KeyPage, registers: readonly ListedRegister[] | undefined): void => {
      if (registers === undefined) {
        refuse()
        return
      }
      const writer = new ByteWriter()
      writeRegisterPage(writer, { registers, next })
      source.reply(id, REPLY.answered, writer.take())
    }
    const limit = Math.min(call.limit, call.isBare ? PAGE_KEYS : PAGE_REGISTERS)
    if (this.#core.acceptors !== undefined) this.#core.list({ ...call, limit, deadline, done }, now)
    // Without acceptors, no register was ever written. But this node may just not have heard of them.
    else if (this.#ports.unusedAt() >= since) answered({ keys: [], next: undefined }, [])
    else if (now >= deadline || this.#waiting >= WAITING_LIMIT) refuse()
    else this.#later(() => this.answer(source, id, call, since))
    this.#ports.schedule()
  }

  #later(task: () => void): void {
    const { clock, scheduler, guard } = this.#ports
    this.#waiting++
    scheduler.at(clock.now() + LOOK_MS, () => {
      this.#waiting--
      guard(task)
    })
  }

  /** Reads the registers. Calls `done` with those that have a value; with undefined if one could not be read. */
  #read({ keys }: KeyPage, deadline: number, done: (found: readonly ListedRegister[] | undefined) => void): void {
    const outcomes: Outcome[] = []
    let left = keys.length
    const finish = (): void => {
      const isMissing = outcomes.some((outcome) => typeof outcome === 'string')
      done(isMissing ? undefined : keys.flatMap((key, at) => registerOf(key, outcomes[at])))
      this.#ports.schedule()
    }
    if (left === 0) finish()
    for (const [at, key] of keys.entries()) {
      const read = (outcome: Outcome): void => {
        outcomes[at] = outcome
        left--
        if (left === 0) finish()
      }
      this.#core.submit({ key, change: { type: 'get' }, deadline, done: read }, this.#ports.clock.now())
    }
    this.#ports.schedule()
  }
}

function registerOf(id: string, outcome: Outcome | undefined): readonly ListedRegister[] {
  if (typeof outcome !== 'object' || outcome.value === undefined) return []
  return [{ ...bareRegister(id), revision: outcome.revision, value: outcome.value }]
}

function bareRegister(id: string): ListedRegister {
  const end = id.indexOf('\0')
  return { map: id.slice(0, end), key: id.slice(end + 1), revision: 0, value: NO_BYTES }
}
