/** Runs the cores of several nodes on a virtual network, with disks that lose what they have not synced. */

import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { type Acceptors, allAcceptors } from '../../../../../../src/native/engine/protocol/paxos/acceptors.ts'
import type { PaxosMessage } from '../../../../../../src/native/engine/protocol/paxos/message.ts'
import { Paxos } from '../../../../../../src/native/engine/protocol/paxos/paxos.ts'
import type { Outcome } from '../../../../../../src/native/engine/protocol/paxos/request.ts'
import type { Change } from '../../../../../../src/native/format/wire/register.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'

const CONFIGURATION = '\0configuration'

export interface Site {
  readonly id: NodeId
  /** Changes when the node begins with no registers. */
  life: number
  core: Paxos | undefined
  store: Store
  /** Grows with each start, so that nothing of an earlier start has an effect. */
  start: number
  isCutOff: boolean
}

/** A disk of changes in their order. After a crash it has a beginning of them. */
export class Store {
  readonly changes: (readonly [string, Uint8Array | undefined])[] = []
  readonly values = new Map<string, Uint8Array>()
  durable = 0

  get(key: string): Uint8Array | undefined {
    return this.values.get(key)
  }

  set(key: string, value: Uint8Array | undefined): void {
    this.changes.push([key, value])
    if (value === undefined) this.values.delete(key)
    else this.values.set(key, value)
  }

  entries(): Iterable<readonly [string, Uint8Array]> {
    return this.values.entries()
  }

  afterCrash(): Store {
    const next = new Store()
    for (const [key, value] of this.changes.slice(0, this.durable)) next.set(key, value)
    next.durable = next.changes.length
    return next
  }
}

export class Scene {
  readonly time = new EventQueue()
  readonly random: SeededRandom
  readonly sites = new Map<string, Site>()
  readonly sent: PaxosMessage['type'][] = []
  latest: Acceptors | undefined
  /** Receives a line of text for each event. */
  print: ((line: string) => void) | undefined = undefined
  delayMs: readonly [number, number] = [1, 1]
  syncMs = 0
  /** Whether scans behave as during a stop. */
  isHurried = false

  constructor(seed: number, count: number) {
    this.random = new SeededRandom(seed)
    for (let at = 1; at <= count; at++) {
      const id = `n${at}` as NodeId
      this.sites.set(id, { id, life: at, core: undefined, store: new Store(), start: 0, isCutOff: false })
      this.start(id)
    }
  }

  site(id: string): Site {
    const site = this.sites.get(id)
    if (site === undefined) throw new RangeError(`no node ${id}`)
    return site
  }

  core(id: string): Paxos {
    const { core } = this.site(id)
    if (core === undefined) throw new RangeError(`${id} does not run`)
    return core
  }

  /** Makes these nodes the acceptors, or with `next` begins to replace them. */
  configure(present: readonly string[], next: readonly string[] = [], learners: readonly string[] = []): void {
    const acceptors = (ids: readonly string[]) => ids.map((id) => ({ node: id as NodeId, life: this.site(id).life }))
    const floor = Math.max(0, ...[...this.sites.values()].map(({ core }) => core?.registers.floor ?? 0))
    const epoch = (this.latest?.epoch ?? 0) + 1
    this.latest = { epoch, present: acceptors(present), next: acceptors(next), learners: acceptors(learners), floor }
    for (const site of this.sites.values()) this.#tell(site, this.latest)
  }

  start(id: string): void {
    const site = this.site(id)
    const start = ++site.start
    const { store } = site
    const now = this.time.now()
    const core = new Paxos(
      {
        node: site.id,
        random: this.random.fork(),
        store,
        send: (to, message) => this.#send(site, to, message),
        sendAfterPersist: (to, message) => {
          const { changes } = core
          this.#sync(site, () => {
            core.persisted(changes)
            this.#send(site, to, message)
          })
        },
        isAlive: (node) => this.site(node).core !== undefined && !this.site(node).isCutOff && !site.isCutOff,
        isHurried: () => this.isHurried,
      },
      now,
    )
    core.life = site.life
    site.core = core
    const known = store.get(CONFIGURATION)
    if (known !== undefined) {
      const acceptors: Acceptors = JSON.parse(new TextDecoder().decode(known))
      core.configure(acceptors, now)
      if (!hasLife(acceptors, site.life)) this.#forget(site)
    }
    if (this.latest !== undefined) this.#tell(site, this.latest)
    const wake = (): void => {
      if (site.start !== start) return
      if (core.wakeAt <= this.time.now()) core.wake(this.time.now())
      this.time.at(this.time.now() + 1, wake)
    }
    wake()
  }

  crash(id: string): void {
    const site = this.site(id)
    this.print?.(`${id} crashes`)
    site.core = undefined
    site.start++
    site.store = site.store.afterCrash()
  }

  run(forMs: number, isDone: () => boolean = () => false): void {
    const until = this.time.now() + forMs
    while (!isDone() && this.time.step(until));
  }

  /** Calls a register through a node, and runs until the answer comes. */
  call(id: string, key: string, change: Change, timeoutMs = 1000): Outcome {
    let result: Outcome | undefined
    const deadline = this.time.now() + timeoutMs
    const done = (outcome: Outcome): void => {
      result = outcome
    }
    this.core(id).submit({ key, change, deadline, done }, this.time.now())
    this.run(2 * timeoutMs + 1000, () => result !== undefined)
    if (result === undefined) throw new Error('the call has no answer')
    return result
  }

  #tell(site: Site, acceptors: Acceptors): void {
    const { start } = site
    this.time.at(this.time.now() + this.#delay(), () => {
      if (site.start !== start || site.core === undefined) return
      if (acceptors.epoch <= (site.core.acceptors?.epoch ?? 0)) return
      site.store.set(CONFIGURATION, new TextEncoder().encode(JSON.stringify(acceptors)))
      this.#sync(site, () => {
        this.print?.(`${site.id} follows ${JSON.stringify(acceptors)}`)
        site.core?.configure(acceptors, this.time.now())
        if (!hasLife(acceptors, site.life)) this.#forget(site)
      })
    })
  }

  /** A node that is no acceptor any more loses its registers, because they are outdated when it becomes one again. */
  #forget(site: Site): void {
    const { core, store } = site
    const keys = [...(core?.registers.keys() ?? [])]
    if (core === undefined || keys.length === 0) return
    core.life = 0
    for (const key of keys) store.set(key, undefined)
    core.cleared()
    this.#sync(site, () => {
      site.life += 100
      core.life = site.life
    })
  }

  /** Whether a node follows the present acceptors, so that it can become one of them. */
  isCurrent(id: string): boolean {
    const { core, life } = this.site(id)
    return core !== undefined && core.life === life && core.acceptors?.epoch === this.latest?.epoch
  }

  #sync(site: Site, done: () => void): void {
    const { start, store } = site
    const upTo = store.changes.length
    this.time.at(this.time.now() + this.syncMs * this.random.next(), () => {
      if (site.start !== start) return
      store.durable = Math.max(store.durable, upTo)
      done()
    })
  }

  #send(from: Site, to: string, message: PaxosMessage): void {
    const target = this.site(to)
    const { start } = target
    const began = from.start
    if (to !== from.id) this.sent.push(message.type)
    this.print?.(`${from.id} -> ${to} ${JSON.stringify(message, brief)}`)
    const delay = to === from.id ? 0 : this.#delay()
    this.time.at(this.time.now() + delay, () => {
      const isLost = to !== from.id && (from.isCutOff || target.isCutOff || from.start !== began)
      if (isLost || target.start !== start) return
      if (message.type === 'acceptors') this.#tell(target, message.acceptors)
      else target.core?.receive(from.id, message, this.time.now())
    })
  }

  #delay(): number {
    const [least, most] = this.delayMs
    return least + (most - least) * this.random.next()
  }
}

const text = (value: string): Uint8Array => new TextEncoder().encode(value)
export const set = (value: string, ifRevision?: number): Change => ({ type: 'set', value: text(value), ifRevision })
export const remove = (ifRevision?: number): Change => ({ type: 'delete', ifRevision })
export const GET: Change = { type: 'get' }

/** Shortens what a message has, for people. */
function brief(name: string, value: unknown): unknown {
  if (value instanceof Uint8Array)
    return `${value[0] === 1 ? 'value' : 'nothing'} ${new TextDecoder().decode(value.slice(-4))}`
  return name === 'proposer' || name === 'id' ? Number(value) % 10_000 : value
}

function hasLife(acceptors: Acceptors | undefined, life: number): boolean {
  return acceptors !== undefined && allAcceptors(acceptors).some((acceptor) => acceptor.life === life)
}

/** The value of an outcome as text, or what else it says. */
export function shown(outcome: Outcome): string {
  if (typeof outcome === 'string') return outcome
  return outcome.value === undefined ? outcome.status : new TextDecoder().decode(outcome.value)
}
