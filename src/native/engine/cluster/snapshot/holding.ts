/** Shows a replica to the sweeps of the disk. */

import type { Holding } from '../../host/log-device.ts'
import type { Group } from '../group/group.ts'
import { isRunning } from './groups.ts'

export interface HoldingPorts extends Pick<Holding, 'save'> {
  saved(): Holding['saved']
  isSaving(): boolean
}

const NOTHING: Holding['saved'] = { bytes: 0, dataBytes: 0 }

export class GroupHolding implements Holding {
  readonly #group: Group
  readonly #ports: HoldingPorts
  /** The size of the machine's data, and the entry after which it was counted. Most groups are idle. */
  #counted = { index: -1, bytes: 0 }

  constructor(group: Group, ports: HoldingPorts) {
    this.#group = group
    this.#ports = ports
  }

  /** Includes the entries that are not executed yet, because they may add data. */
  get dataBytes(): number {
    if (!this.isWell) return this.saved.dataBytes
    const { applied, core, machine } = this.#group
    if (applied.index !== this.#counted.index) this.#counted = { index: applied.index, bytes: machine.savedBytes }
    return this.#counted.bytes + core.bytes(applied.index, core.last.index)
  }

  get saved(): Holding['saved'] {
    return isRunning(this.#group) ? this.#ports.saved() : NOTHING
  }

  get isWell(): boolean {
    return isRunning(this.#group) && this.#group.isLoaded
  }

  get isSaving(): boolean {
    return this.#ports.isSaving()
  }

  save(hasShrunk: boolean): void {
    this.#ports.save(hasShrunk)
  }
}
