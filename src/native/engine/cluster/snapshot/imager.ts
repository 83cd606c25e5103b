/**
 * Writes images of the groups with much cold data, one at a time, so that the next start of the node need not load their
 * snapshots. See docs/decisions/0051-images-shorten-the-start.md.
 */

import type { GroupId } from '../../../../base/identity.ts'
import type { TimePorts } from '../../../../base/time.ts'
import type { ImageDraft } from '../../host/cold/image-draft.ts'
import type { ImageFiles } from '../../host/cold/image-files.ts'
import { lacksRoom } from '../../host/disk-error.ts'
import type { LogDevice } from '../../host/log-device.ts'
import type { PieceStores } from '../../host/piece-files.ts'
import { isImageDue } from '../../host/snapshot-policy.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { Group } from '../group/group.ts'
import { activityOf, isRunning, writable } from './load.ts'
import { Portions } from './portions.ts'

export interface ImagerPorts extends TimePorts {
  readonly log: Pick<LogDevice, 'chainAt'>
  readonly images: ImageFiles
  readonly pieces: PieceStores
  /** Runs a task, and stops the node if the task throws. */
  readonly guard: (task: () => void) => void
  /** Returns the last index and the size of a group's newest snapshot; 0 if there is none. */
  snapshotOf(group: Group): { readonly index: LogIndex; readonly bytes: number }
}

const NO_CONFIGURATION: Uint8Array = new Uint8Array(0)

export class Imager {
  readonly #ports: ImagerPorts
  /** Groups that may need an image, the longest waiting one first. */
  readonly #candidates = new Set<Group>()
  /** The index and the size of the last image that each group began, even if the disk has refused it. */
  #attempts = new WeakMap<Group, { readonly index: LogIndex; readonly draft: Pick<ImageDraft, 'bytes'> }>()
  #compactions = 0
  /** Each review also looks at one of these groups, because the data of an idle group can leave the memory, too. */
  #inTurn: Iterator<Group, undefined> | undefined
  #draft: ImageDraft | undefined
  #isStopped = false

  constructor(ports: ImagerPorts) {
    this.#ports = ports
  }

  /** Notes that the state or the snapshot of a group has changed. */
  add(group: Group): void {
    this.#candidates.add(group)
  }

  /**
   * Begins the next image that is due.
   *
   * @param share the bytes of log that a small group may have
   */
  review(groups: ReadonlyMap<GroupId, Group>, share: number): void {
    if (this.#draft?.isOver === false || this.#isStopped) return
    // The move of cold blocks has deleted all images, so they are due again.
    if (this.#compactions !== this.#ports.images.compactions) this.#attempts = new WeakMap()
    this.#compactions = this.#ports.images.compactions
    const { value: idle } = this.#inTurn?.next() ?? {}
    if (idle === undefined) this.#inTurn = groups.values()
    else this.add(idle)
    for (const group of this.#candidates) {
      this.#candidates.delete(group)
      if (!isRunning(group) || !group.isLoaded) continue
      this.#dropIfStale(group)
      if (this.#isDue(group, share) && this.#take(group, groups, () => this.review(groups, share))) return
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Deletes an image that no start would use, or that mostly keeps deleted data on the disk. */
  #dropIfStale(group: Group): void {
    const image = this.#ports.images.find(group.id)
    if (image === undefined) return
    const isOlder = image.header.position.index < this.#ports.snapshotOf(group).index
    if (!isOlder && 2 * group.machine.coldMapBytes >= image.coldBytes) return
    this.#ports.images.remove(group.id)
    this.#attempts.delete(group)
  }

  #isDue(group: Group, share: number): boolean {
    const snapshot = this.#ports.snapshotOf(group)
    if (snapshot.index === 0) return false
    const found = this.#ports.images.find(group.id)
    const last = this.#attempts.get(group) ?? (found && { index: found.header.position.index, draft: found })
    const isCurrent = last !== undefined && last.index >= snapshot.index
    const image = isCurrent
      ? { bytes: last.draft.bytes, loggedBytes: group.core.bytes(last.index, group.applied.index) }
      : undefined
    return isImageDue({ share, snapshotBytes: snapshot.bytes, coldBytes: group.machine.coldMapBytes, image })
  }

  #take(group: Group, groups: ReadonlyMap<GroupId, Group>, next: () => void): boolean {
    const { log, images, pieces, guard } = this.#ports
    const position = group.applied
    const chain = log.chainAt(group.id, position.index)
    const frozen = chain === undefined ? undefined : writable(group, () => group.machine.freeze())
    if (chain === undefined || frozen === undefined) return false
    const draft = images.begin(group.id, { position, chain, configuration: NO_CONFIGURATION })
    this.#draft = draft
    this.#attempts.set(group, { index: position.index, draft })
    const frames = frozen.image(draft.keep)[Symbol.iterator]()
    const portions = new Portions(this.#ports)
    const finish = (error: Error | undefined): void => {
      if (lacksRoom(error)) draft.abandon()
      else if (error !== undefined) throw error
      else if (!this.#isStopped) draft.finish(() => this.#ports.scheduler.defer(() => guard(next)))
    }
    const step = (): void => {
      if (this.#isStopped) return
      portions.begin(draft.bytes, draft.bytes === 0 ? 0 : activityOf(groups))
      while (portions.goesOn(draft.bytes)) {
        const frame = draft.isOver || !isRunning(group) ? undefined : writable(group, () => frames.next())
        if (frame === undefined || frame.done === true) {
          frozen.release()
          // The pieces that the image refers to must be on disk before it.
          if (frame === undefined) draft.abandon()
          else pieces.sync(group.id, (error) => guard(() => finish(error)))
          return
        }
        draft.write(frame.value)
      }
      portions.plan(draft.bytes, () => guard(step))
    }
    step()
    return true
  }
}
