/** The processes of this program that other programs know, because a reference to them was sent. */

import type { Target } from '../process/target.ts'
import { RemoteProcess } from './remote-process.ts'
import type { Sender } from './signal.ts'

const NOBODY: Sender = { number: 0, type: '' }
/** From this number on, numbers stand for processes of other programs, to which this program relays messages. */
const FIRST_RELAYED = 2 ** 52

export class Exports {
  readonly #processes = new Map<number, Target>()
  readonly #relayed = new WeakMap<Target, number>()
  #relays = 0

  /** Finds a process by its number. Undefined if the process has ended, or no other program knows it. */
  find(number: number): Target | undefined {
    return this.#processes.get(number)
  }

  /** Whether this process of the program still runs. */
  runs(process: Target): boolean {
    return this.find(this.add(process).number) !== undefined
  }

  /** Lets other programs reach this process until it ends. */
  add(process: Target | undefined): Sender {
    if (process === undefined) return NOBODY
    const number = process instanceof RemoteProcess ? this.#relay(process) : numberOf(process)
    if (!this.#processes.has(number)) {
      this.#processes.set(number, process)
      process.addMonitor({ target: process, down: () => void this.#processes.delete(number) })
    }
    return { number, type: process.type }
  }

  /**
   * Gives a number to a process that the other program cannot reach by itself, such as one in another thread. Messages
   * to this number are relayed.
   */
  #relay(process: Target): number {
    const known = this.#relayed.get(process)
    if (known !== undefined) return known
    const number = FIRST_RELAYED + this.#relays
    this.#relays += 1
    this.#relayed.set(process, number)
    return number
  }
}

/** The number in the id of a process, by which it differs from others of its program. */
function numberOf({ id }: Target): number {
  return Number(id.slice(id.lastIndexOf('/') + 1))
}
