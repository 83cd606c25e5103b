/**
 * While the acceptors change, each old acceptor makes sure that the new quorums know what it has. When a majority of the
 * old acceptors has done so, the new ones can go on alone.
 *
 * A scan compares digests with the new acceptors, and copies only the registers of the parts that differ, with the joint
 * quorum. So acceptors that have followed all changes need a few round trips, however many registers there are.
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import { type Acceptor, type Acceptors, isMajority } from './acceptors.ts'
import { isSamePart, MOST_PARTS, partOf } from './digests.ts'
import type { PaxosMessage } from './message.ts'
import { type ProposerPorts, type RegisterRequest, TIMEOUTS } from './request.ts'
import { type Ballot, compareBallots, promisedWith } from './state.ts'

/** About how many registers a scan copies between two comparisons, and how many a part has. */
const [AT_ONCE, PART_KEYS] = [512, 16]
/** How long a scan waits for a new acceptor that a majority does not need. */
const COMPARISON_TIMEOUT_MS: Millis = 10_000
/** How often a part must differ before it is written again. One write that is under way makes it differ for a moment. */
const LOOKS = 4

export interface ScanPorts extends Pick<ProposerPorts, 'registers' | 'nextId' | 'send'> {
  now(): Millis
  isAlive(node: NodeId): boolean
  /** Whether all members understand requests for digests. Default: true. */
  readonly hasDigests?: (() => boolean) | undefined
  /** Whether an old acceptor is about to stop. Then only a majority of the new ones gets the registers. Default: false. */
  readonly isHurried?: (() => boolean) | undefined
  read(request: RegisterRequest): void
  /** Lets a proposer write the state of a register again. */
  settle(request: RegisterRequest): void
}

interface Comparison {
  readonly id: number
  readonly begunAt: Millis
  sentAt: Millis
  /** The digests of the new acceptors, by their lives. */
  readonly answers: Map<number, Int32Array>
}

export class Scan {
  readonly epoch: number
  /** How many registers the scan has copied. */
  count = 0
  readonly #ports: ScanPorts
  readonly #next: readonly Acceptor[]
  /** The keys of each part. Later registers need no copy, because the joint quorum accepts them anyway. */
  readonly #parts: string[][]
  #left: number[]
  /** The new acceptors that have answered each comparison in time. */
  #awaited: readonly Acceptor[]
  #comparison: Comparison | undefined
  #looks = 0
  #underWay = 0
  #isStopped = false

  /** @param from the share of the parts at which this scan begins, because scans of the same register would race */
  constructor(ports: ScanPorts, { epoch, next }: Acceptors, from: number) {
    this.#ports = ports
    this.epoch = epoch
    this.#next = this.#awaited = next
    const keys = [...ports.registers.keys()]
    const length = Math.min(MOST_PARTS, Math.ceil(keys.length / PART_KEYS))
    this.#parts = Array.from({ length }, () => [])
    for (const key of keys) this.#parts[partOf(key, length)]?.push(key)
    this.#left = this.#parts.map((_, at) => (at + Math.floor(length * from)) % length)
  }

  get isDone(): boolean {
    return this.#left.length === 0 && this.#underWay === 0
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Compares again before each batch, because other scans copy too. */
  proceed(): void {
    if (this.#left.length === 0) return
    if (this.#ports.hasDigests?.() === false) this.#copyBatch(this.#read)
    else {
      this.#comparison = { id: this.#ports.nextId(), begunAt: this.#ports.now(), sentAt: -Infinity, answers: new Map() }
      this.review()
    }
  }

  receive({ id, life, digests }: Extract<PaxosMessage, { type: 'digested' }>): void {
    if (id !== this.#comparison?.id) return
    this.#comparison.answers.set(life, digests)
    this.review()
  }

  /** Ends the comparison, or asks the acceptors again that have not answered. */
  review(): void {
    const [ports, comparison] = [this.#ports, this.#comparison]
    if (comparison === undefined) return
    const { id, answers, begunAt, sentAt } = comparison
    const [now, isHurried] = [ports.now(), ports.isHurried?.() === true]
    const has = (life: number): boolean => answers.has(life)
    const isLate = now - begunAt >= (isHurried ? TIMEOUTS.firstMs : COMPARISON_TIMEOUT_MS)
    const mayEnd = isLate || this.#awaited.every(({ node, life }) => has(life) || !ports.isAlive(node))
    if (mayEnd && isMajority(this.#next, has)) this.#compared(answers, isHurried)
    else if (now - sentAt >= Math.max(TIMEOUTS.firstMs, sentAt - begunAt)) {
      comparison.sentAt = now
      const message = { type: 'digest', epoch: this.epoch, id, key: '', parts: this.#parts.length } as const
      for (const { node, life } of this.#next) if (!has(life)) ports.send(node, message)
    }
  }

  #compared(answers: Comparison['answers'], isHurried: boolean): void {
    this.#comparison = undefined
    this.#awaited = this.#awaited.filter(({ life }) => answers.has(life))
    const own = this.#ports.registers.digests.of(this.#parts.length)
    this.#left = this.#left.filter((part) => {
      const isSame = (life: number): boolean => isSamePart(own, answers.get(life), part)
      return !isMajority(this.#next, isSame) || !(isHurried || this.#awaited.every(({ life }) => isSame(life)))
    })
    if (!isHurried && ++this.#looks < LOOKS) this.proceed()
    else this.#copyBatch(isHurried ? this.#read : this.#rewrite)
  }

  #copyBatch(copy: (key: string, promised: Ballot) => void): void {
    while (this.#underWay < AT_ONCE && this.#left.length > 0) {
      for (const key of this.#parts[this.#left.pop() ?? 0] ?? []) {
        const promised = this.#ports.registers.get(key)?.promised
        if (promised === undefined) continue
        this.#underWay++
        copy(key, promised)
      }
    }
  }

  /**
   * A quorum may agree on a state, and lack the ballot that this acceptor has `promised`. A state that a minority has
   * accepted with that ballot could then replace later ones. So such a register gets a higher ballot.
   */
  readonly #read = (key: string, promised: Ballot): void => {
    const done: RegisterRequest['done'] = (outcome, accepted) => {
      if (typeof outcome === 'string') this.#rewrite(key)
      else if (accepted && compareBallots(promisedWith(accepted, outcome), promised) < 0) this.#rewrite(key)
      else this.#copied()
    }
    this.#ports.read({ key, change: { type: 'get' }, deadline: Infinity, done })
  }

  /** Sends the state of a register to all acceptors, with a new ballot. */
  readonly #rewrite = (key: string): void => {
    const done = (outcome: unknown): void => (typeof outcome === 'string' ? this.#rewrite(key) : this.#copied())
    if (!this.#isStopped) this.#ports.settle({ key, change: { type: 'get' }, deadline: Infinity, isWhole: true, done })
  }

  #copied(): void {
    this.count++
    if (--this.#underWay === 0 && !this.#isStopped) this.proceed()
  }
}
