/** The links and monitors between processes of this program and processes of another one. */

import type { ExitReason } from '../process/exit-reason.ts'
import type { Monitor, Target } from '../process/target.ts'
import type { Exports } from './exports.ts'
import type { RemoteProcess } from './remote-process.ts'
import { SIGNAL, writeSender } from './signal.ts'
import type { Wire } from './wire.ts'

export class Bonds {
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

  /** Links a process of this program to one of the other program. */
  link(near: Target, far: RemoteProcess): void {
    this.#join(near, far)
    this.#tell(SIGNAL.link, far, near)
    this.#wire.send()
  }

  unlink(near: Target, far: RemoteProcess): void {
    if (!this.#part(near, far)) return
    this.#tell(SIGNAL.unlink, far, near)
    this.#wire.send()
  }

  /** Tells the other program that the near end of a link has ended, or does not exist. */
  breakLink(near: Target, far: RemoteProcess, reason: ExitReason): void {
    this.#part(near, far)
    const content = this.#wire.encodeReason(reason)
    this.#tell(SIGNAL.broken, far, near)
    this.#wire.send(content)
  }

  /** Answers a link of the other program to a process that does not exist. */
  refuse(number: number, far: RemoteProcess): void {
    const content = this.#wire.encodeReason('noproc')
    const writer = this.#wire.begin(SIGNAL.broken)
    writer.u53(far.number)
    writeSender(writer, { number, type: '' })
    this.#wire.send(content)
  }

  /** Handles the news that a process of the other program has linked itself to one of this program. */
  linked(near: Target, far: RemoteProcess): void {
    this.#join(near, far)
    near.addLink(far)
  }

  unlinked(near: Target, far: RemoteProcess): void {
    if (this.#part(near, far)) near.removeLink(far)
  }

  /** Handles the news that the far end of a link has ended. */
  broken(near: Target, far: RemoteProcess, reason: ExitReason): void {
    if (this.#part(near, far)) near.linkBroken(far, reason)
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
    this.#wire.begin(SIGNAL.demonitor).u32(number)
    this.#wire.send()
  }

  /** Handles the news that a monitored process of the other program has ended, or did not exist. */
  down(number: number, reason: ExitReason): void {
    const monitor = this.#own.get(number)
    if (monitor === undefined) return
    this.#forget(number, monitor)
    monitor.down(reason)
  }

  /**
   * Starts a monitor that the other program has on a process of this one; `near` is undefined if that process does not
   * exist.
   */
  monitored(near: Target | undefined, number: number): void {
    const down = (reason: ExitReason): void => {
      this.#theirs.delete(number)
      const content = this.#wire.encodeReason(reason)
      this.#wire.begin(SIGNAL.down).u32(number)
      this.#wire.send(content)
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
    for (const [near, fars] of this.#links) for (const far of fars) this.broken(near, far, reason)
    for (const number of this.#own.keys()) this.down(number, reason)
  }

  #tell(type: number, to: RemoteProcess, from: Target): void {
    const writer = this.#wire.begin(type)
    writer.u53(to.number)
    writeSender(writer, this.#exports.add(from))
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
