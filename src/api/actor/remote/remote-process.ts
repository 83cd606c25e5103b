/** A process of another program, as this program refers to it. */

import type { ExitReason } from '../process/exit-reason.ts'
import type { Letter } from '../process/letter.ts'
import { ANY_PROTOCOL, type Protocol } from '../process/protocol.ts'
import type { Monitor, Target, World } from '../process/target.ts'

/** Carries the signals to the processes of one program. */
export interface Carrier {
  readonly world: World
  /** The name of the program in which these processes run. */
  readonly program: string
  deliver(to: RemoteProcess, letter: Letter): void
  exit(to: RemoteProcess, from: Target | undefined, reason: ExitReason): void
  link(near: Target, far: RemoteProcess): void
  unlink(near: Target, far: RemoteProcess): void
  breakLink(near: Target, far: RemoteProcess, reason: ExitReason): void
  monitor(far: RemoteProcess, monitor: Monitor): void
  demonitor(monitor: Monitor): void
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

  deliver(letter: Letter): void {
    this.carrier.deliver(this, letter)
  }

  exit(from: Target | undefined, reason: ExitReason): void {
    this.carrier.exit(this, from, reason)
  }

  addLink(other: Target): void {
    this.carrier.link(other, this)
  }

  removeLink(other: Target): void {
    this.carrier.unlink(other, this)
  }

  linkBroken(other: Target, reason: ExitReason): void {
    this.carrier.breakLink(other, this, reason)
  }

  addMonitor(monitor: Monitor): void {
    this.carrier.monitor(this, monitor)
  }

  removeMonitor(monitor: Monitor): void {
    this.carrier.demonitor(monitor)
  }
}
