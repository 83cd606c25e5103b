/** Runs random changes of registers under random faults, and records their history. */

import type { Outcome } from '../../../../../../src/native/engine/protocol/paxos/request.ts'
import { complete, fail, History, type Operation, type RegisterCall } from '../../../../../workload/check/history.ts'
import { GET, remove, Scene, set } from './scene.ts'

/** Clients call a few registers through all nodes, while nodes crash, lose connections and replace each other. */
export class Run {
  readonly scene: Scene
  readonly history = new History()
  readonly counts = new Map<string, number>()
  /** Whether nodes and clients pause for seconds, so that registers are erased while a node is away. */
  readonly #isSlow: boolean
  #values = 0
  #clients = 0

  constructor(seed: number, isSlow = false) {
    this.#isSlow = isSlow
    this.scene = new Scene(seed, 4)
    const { random } = this.scene
    this.scene.delayMs = [0.1, 0.1 + 10 * random.next() ** 2]
    this.scene.syncMs = 5 * random.next()
    this.scene.configure(['n1', 'n2', 'n3'])
  }

  execute(): void {
    const { scene } = this
    scene.run(20)
    for (let client = 0; client < 6; client++) this.#client()
    this.#faults()
    this.#changeAcceptors(['n1', 'n2', 'n3'])
    scene.run(15_000)
    const stoppedAt = scene.time.now()
    this.#isOver = true
    for (const site of scene.sites.values()) {
      site.isCutOff = false
      if (site.core === undefined) scene.start(site.id)
    }
    scene.run(3000)
    for (const key of ['m\0a', 'm\0b', 'm\0c']) {
      for (const node of scene.sites.keys()) {
        const operation = this.#invoke(key, { type: 'get' })
        this.#end(operation, scene.call(node, key, GET))
        if (operation.outcome !== 'ok') throw new Error(`${key} cannot be read through ${node} after ${stoppedAt} ms`)
      }
    }
  }

  #isOver = false
  /** Whether the node that another one has replaced keeps its registers. */
  hasLearner = false

  #client(): void {
    const { scene } = this
    const { random, time } = scene
    let number = this.#clients++
    const next = (): void => {
      if (this.#isOver) return
      const node = `n${1 + random.below(4)}`
      const { core } = scene.site(node)
      if (core === undefined) {
        time.at(time.now() + 10, next)
        return
      }
      const key = `m\0${'abc'[random.below(3)]}`
      const call = this.#draw(key)
      const operation = this.#invoke(key, call, number)
      const { start } = scene.site(node)
      let isDone = false
      const over = (): void => {
        isDone = true
        // Registers are erased only while nobody changes them.
        const pause = random.next() < (this.#isSlow ? 0.15 : 0.01) ? 6000 * random.next() : 20 * random.next()
        time.at(time.now() + pause, next)
      }
      const change =
        call.type === 'get' ? GET : call.type === 'delete' ? remove(call.expected) : set(call.value, call.expected)
      const done = (outcome: Outcome): void => {
        if (isDone || scene.site(node).start !== start) return
        this.#end(operation, outcome)
        if (outcome === 'unknown') number = 100 + this.#clients++
        over()
      }
      core.submit({ key, change, deadline: time.now() + 500, done }, time.now())
      // The node may crash before it answers.
      time.at(time.now() + 1000, () => {
        if (isDone) return
        number = 100 + this.#clients++
        over()
      })
    }
    next()
  }

  #draw(key: string): RegisterCall {
    const { random } = this.scene
    const expected = random.next() < 0.5 ? (this.counts.get(key) ?? 0) : undefined
    const kind = random.below(10)
    if (kind < 4) return { type: 'get' }
    return kind < 8 ? { type: 'set', value: `v${++this.#values}`, expected } : { type: 'delete', expected }
  }

  #invoke(key: string, call: RegisterCall, client = 999): Operation {
    return this.history.invoke(client, key, call, this.#nanos())
  }

  #end(operation: Operation, outcome: Outcome): void {
    const now = this.#nanos()
    this.counts.set(String(outcome === 'unknown'), (this.counts.get(String(outcome === 'unknown')) ?? 0) + 1)
    if (outcome === 'no-quorum') fail(operation, outcome, now)
    if (typeof outcome === 'string') return
    const { status, revision, value } = outcome
    if (status === 'late') throw new Error('a write that names no rounds was late')
    const { key, call } = operation
    this.counts.set(key, status === 'present' || status === 'written' || status === 'conflict' ? revision : 0)
    if (status === 'present')
      complete(operation, { type: status, revision, value: new TextDecoder().decode(value) }, now)
    else if (status === 'deleted') complete(operation, { type: status, revision, existed: true }, now)
    else if (status === 'absent' && call.type === 'delete')
      complete(operation, { type: 'deleted', revision, existed: false }, now)
    else if (status === 'absent') complete(operation, { type: status }, now)
    else complete(operation, { type: status, revision }, now)
  }

  #faults(): void {
    const { scene } = this
    const { random, time } = scene
    const kind = random.below(4)
    const strike = (): void => {
      if (this.#isOver || kind === 0) return
      const id = `n${1 + random.below(4)}`
      const site = scene.site(id)
      if (random.next() < 0.5 && kind !== 1) {
        scene.crash(id)
        time.at(time.now() + this.#absence(300), () => {
          if (site.core === undefined) scene.start(id)
        })
      } else {
        site.isCutOff = true
        time.at(time.now() + this.#absence(400), () => {
          site.isCutOff = false
        })
      }
      time.at(time.now() + random.next() * 600, strike)
    }
    strike()
  }

  #absence(longestMs: number): number {
    const { random } = this.scene
    return random.next() * (this.#isSlow ? 5000 ** random.next() : longestMs)
  }

  /** Replaces one acceptor after the other, as the leader of the meta group does. */
  #changeAcceptors(present: readonly string[]): void {
    const { scene } = this
    const { random, time } = scene
    if (random.next() < 0.3) return
    const change = (now: readonly string[]): void => {
      const spare = ['n1', 'n2', 'n3', 'n4'].find((node) => !now.includes(node))
      if (spare === undefined) return
      if (!scene.isCurrent(spare)) {
        time.at(time.now() + 20, () => change(now))
        return
      }
      const next = [...now.filter((_, at) => at > 0), spare]
      scene.configure(now, next)
      const epoch = scene.latest?.epoch
      const review = (): void => {
        const done = now.filter((node) => scene.site(node).core?.scanned === epoch)
        if (done.length * 2 <= now.length) {
          time.at(time.now() + 20, review)
          return
        }
        scene.configure(next, [], this.hasLearner ? now.slice(0, 1) : [])
        if (!this.#isOver) time.at(time.now() + 200 + random.next() * 2000, () => change(next))
      }
      time.at(time.now() + 20, review)
    }
    time.at(time.now() + random.next() * 2000, () => change(present))
  }

  #nanos(): number {
    return Math.round(this.scene.time.now() * 1e6)
  }
}
