/**
 * While the acceptors change, each old acceptor makes sure that the new quorums know what it has: it reads all its
 * registers with the joint quorum. When a majority of the old acceptors has done so, the new ones can go on alone.
 */

import type { Registers } from './acceptor.ts'
import type { RegisterRequest } from './request.ts'

const AT_ONCE = 512

export interface ScanPorts {
  readonly registers: Registers
  read(request: RegisterRequest): void
}

export class Scan {
  readonly epoch: number
  count = 0
  readonly #ports: ScanPorts
  readonly #keys: Iterator<string>
  /**
   * How many registers are left to read. Registers that are first written later need no reading, because the joint
   * quorum accepts them anyway.
   */
  #left: number
  #underWay = 0
  #isStopped = false

  constructor(ports: ScanPorts, epoch: number) {
    this.#ports = ports
    this.epoch = epoch
    let size = 0
    for (const _ of ports.registers.keys()) size++
    this.#left = size
    this.#keys = ports.registers.keys()[Symbol.iterator]()
  }

  get isDone(): boolean {
    return this.#left === 0 && this.#underWay === 0
  }

  stop(): void {
    this.#isStopped = true
  }

  proceed(): void {
    while (this.#left > 0 && this.#underWay < AT_ONCE && !this.#isStopped) {
      const { value: key, done } = this.#keys.next()
      this.#left = done === true ? 0 : this.#left - 1
      if (done === true || this.#ports.registers.get(key)?.state === undefined) continue
      this.#underWay++
      this.#read(key)
    }
  }

  #read(key: string): void {
    const done = (outcome: unknown): void => {
      if (this.#isStopped) return
      if (typeof outcome === 'string') {
        this.#read(key)
        return
      }
      this.#underWay--
      this.count++
      this.proceed()
    }
    this.#ports.read({ key, change: { type: 'get' }, deadline: Number.POSITIVE_INFINITY, done })
  }
}
