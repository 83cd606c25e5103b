/** Processes of another program, and their links and monitors with the processes of this one. */

import type { Envelope } from '../process/envelope.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import { ANY_PROTOCOL, type Protocol } from '../process/protocol.ts'
import type { Monitor, Target, World } from '../process/target.ts'
import { type Sender, SIGNAL } from './signal.ts'
import type { Wire } from './wire.ts'

/** Carries the signals to the processes of one program. */
export interface Carrier {
  readonly world: World
  /** The name of the program in which these processes run. */
  readonly program: string
  readonly links: RemoteLinks
  /** The exit reason of these processes while signals cannot reach them. */
  readonly absence: ExitReason
  /** Whether signals can be sent now, or may wait until the other program joins. */
  canSend(): boolean
  deliver(to: RemoteProcess, envelope: Envelope): void
}

export class RemoteProcess implements Target {
  readonly type: string
  /** Identifies the process in its program. */
  readonly number: number
  readonly protocol: Protocol = ANY_PROTOCOL
  reference: object | undefined = undefined
  readonly carrier: Carrier
  /** The id of the local process that represents this remote one, if there is one. */
  knownAs: string | undefined = undefined

  constructor(carrier: Carrier, number: number, type: string) {
    this.carrier = carrier
    this.number = number
    this.type = type
  }

  get world(): World {
    return this.carrier.world
  }

  get id(): string {
    return this.knownAs ?? `${this.carrier.program}/${this.number}`
  }

  deliver(envelope: Envelope): void {
    this.carrier.deliver(this, envelope)
  }

  exit(from: Target | undefined, reason: ExitReason): void {
    if (this.carrier.canSend()) this.carrier.links.exit(this, from, reason)
  }

  addLink(other: Target): void {
    if (this.carrier.canSend()) this.carrier.links.link(other, this)
    else other.linkBroken(this, this.carrier.absence)
  }

  removeLink(other: Target): void {
    this.carrier.links.unlink(other, this)
  }

  linkBroken(other: Target, reason: ExitReason): void {
    if (this.carrier.canSend()) this.carrier.links.breakLink(other, this, reason)
  }

  addMonitor(monitor: Monitor): void {
    if (this.carrier.canSend()) this.carrier.links.monitor(this, monitor)
    else monitor.down(this.carrier.absence)
  }

  removeMonitor(monitor: Monitor): void {
    this.carrier.links.demonitor(monitor)
  }
}

/** The links and monitors between processes of this program (`near`) and processes of another one (`far`). */
export class RemoteLinks {
  readonly #wire: Wire
  readonly #exports: Exports
  readonly #links = new Map<Target, Set<RemoteProcess>>()
  /** The monitors that processes of this program have on the other one, by their numbers. */
  readonly #own = new Map<number, Monitor>()
  readonly #numbers = new Map<Monitor, number>()
  /** The monitors that the other program has on processes of this one. */
  readonly #theirs = new Map<number, Monitor>()
  #last = 0

  constructor(wire: Wire, exports: Exports) {
    this.#wire = wire
    this.#exports = exports
  }

  exit(to: RemoteProcess, from: Target | undefined, reason: ExitReason): void {
    const content = this.#wire.encodeReason(reason)
    this.#send(SIGNAL.exit, to, this.#exports.add(from), content)
  }

  link(near: Target, far: RemoteProcess): void {
    this.#join(near, far)
    this.#send(SIGNAL.link, far, this.#exports.add(near))
  }

  unlink(near: Target, far: RemoteProcess): void {
    if (this.#part(near, far)) this.#send(SIGNAL.unlink, far, this.#exports.add(near))
  }

  /** Tells the other program that the near end of a link has ended. */
  breakLink(near: Target, far: RemoteProcess, reason: ExitReason): void {
    this.#part(near, far)
    const content = this.#wire.encodeReason(reason)
    this.#send(SIGNAL.broken, far, this.#exports.add(near), content)
  }

  /**
   * Handles an exit signal, or a change of a link, that `far` has sent to the process with the number `to`.
   *
   * @param reason decodes the reason of the signal
   */
  received(type: number, to: number, far: RemoteProcess, reason: () => ExitReason): void {
    const near = this.#exports.find(to)
    if (near === undefined) {
      if (type === SIGNAL.link)
        this.#send(SIGNAL.broken, far, { number: to, type: '' }, this.#wire.encodeReason('noproc'))
    } else if (type === SIGNAL.link) {
      this.#join(near, far)
      near.addLink(far)
    } else if (type === SIGNAL.exit) near.exit(far.number === 0 ? undefined : far, reason())
    else if (type === SIGNAL.broken) this.#broken(near, far, reason())
    else if (this.#part(near, far)) near.removeLink(far)
  }

  monitor(far: RemoteProcess, monitor: Monitor): void {
    this.#last = (this.#last + 1) >>> 0
    this.#own.set(this.#last, monitor)
    this.#numbers.set(monitor, this.#last)
    const writer = this.#wire.begin(SIGNAL.monitor)
    writer.u53(far.number)
    writer.u32(this.#last)
    this.#wire.send()
  }

  demonitor(monitor: Monitor): void {
    const number = this.#numbers.get(monitor)
    if (number === undefined) return
    this.#forget(number, monitor)
    this.#wire.sendAbout(SIGNAL.demonitor, number)
  }

  /** Handles the news that a monitored process of the other program has ended, or did not exist. */
  down(number: number, reason: ExitReason): void {
    const monitor = this.#own.get(number)
    if (monitor === undefined) return
    this.#forget(number, monitor)
    monitor.down(reason)
  }

  /** Starts a monitor that the other program has on the process with the number `to`. */
  monitored(to: number, number: number): void {
    const near = this.#exports.find(to)
    const down = (reason: ExitReason): void => {
      this.#theirs.delete(number)
      this.#wire.sendAbout(SIGNAL.down, number, this.#wire.encodeReason(reason))
    }
    if (near === undefined) {
      down('noproc')
      return
    }
    const monitor: Monitor = { target: near, down }
    this.#theirs.set(number, monitor)
    near.addMonitor(monitor)
  }

  demonitored(number: number): void {
    const monitor = this.#theirs.get(number)
    this.#theirs.delete(number)
    monitor?.target.removeMonitor(monitor)
  }

  /** Ends all links and monitors, because the other program is out of reach: every monitor gives its notice. */
  lost(reason: ExitReason): void {
    for (const number of this.#theirs.keys()) this.demonitored(number)
    for (const [near, fars] of this.#links) for (const far of fars) this.#broken(near, far, reason)
    for (const number of this.#own.keys()) this.down(number, reason)
  }

  #broken(near: Target, far: RemoteProcess, reason: ExitReason): void {
    if (this.#part(near, far)) near.linkBroken(far, reason)
  }

  #send(type: number, to: RemoteProcess, from: Sender, content?: Uint8Array): void {
    const writer = this.#wire.begin(type)
    writer.u53(to.number)
    writer.u53(from.number)
    writer.text(from.type)
    this.#wire.send(content)
  }

  #join(near: Target, far: RemoteProcess): void {
    const fars = this.#links.get(near) ?? new Set()
    this.#links.set(near, fars.add(far))
  }

  /** Removes a link. Returns false if there was none. */
  #part(near: Target, far: RemoteProcess): boolean {
    const fars = this.#links.get(near)
    if (fars?.delete(far) !== true) return false
    if (fars.size === 0) this.#links.delete(near)
    return true
  }

  #forget(number: number, monitor: Monitor): void {
    this.#own.delete(number)
    this.#numbers.delete(monitor)
  }
}

const NOBODY: Sender = { number: 0, type: '' }
/** From this number on, numbers stand for processes of other programs, to which this program relays messages. */
const FIRST_RELAYED = 2 ** 52

/** The processes of this program that other programs know, because a reference to them was sent. */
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
