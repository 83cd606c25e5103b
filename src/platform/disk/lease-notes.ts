/**
 * Notes the leases of each program in its data directory, so that the next program can end those of a dead one
 * (docs/decisions/0129-programs-note-their-leases.md).
 */

import { randomBytes } from 'node:crypto'
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { LeaseNotes, NotedLease } from '../../native/client/route/lease-notes.ts'
import { describeProcess, stateOfProcess } from './directory-lock.ts'
import { tolerate } from './disk-error.ts'

const FOLDER = 'leases'
/** A file has one line that describes its process, and then slots of `[shard f64, lease f64]`. */
const SLOT_BYTES = 16

/** An ended lease stays in its slot until another one takes it, because a second end does no harm. */
export class LeaseFile implements LeaseNotes {
  readonly #folder: string
  readonly #name = randomBytes(8).toString('hex')
  readonly #free: number[] = []
  #descriptor: number | undefined
  #end = 0
  #isClosed = false

  constructor(directory: string) {
    this.#folder = join(directory, FOLDER)
  }

  add({ shard, id }: NotedLease): () => void {
    const slot = Buffer.alloc(SLOT_BYTES)
    slot.writeDoubleLE(id, slot.writeDoubleLE(shard))
    let place: number | undefined
    // A lease without a note ends after its ttl.
    tolerate(() => {
      if (this.#isClosed) return
      const descriptor = this.#descriptor ?? this.#create()
      place = this.#free.pop() ?? this.#end
      if (place === this.#end) this.#end += SLOT_BYTES
      writeSync(descriptor, slot, 0, SLOT_BYTES, place)
    })
    return () => {
      if (place !== undefined) this.#free.push(place)
      place = undefined
    }
  }

  close(): void {
    const descriptor = this.#descriptor
    this.#descriptor = undefined
    this.#isClosed = true
    if (descriptor === undefined) return
    tolerate(() => closeSync(descriptor))
    tolerate(() => rmSync(join(this.#folder, this.#name)))
  }

  #create(): number {
    tolerate(() => mkdirSync(this.#folder, { mode: 0o700 }))
    const head = Buffer.from(`${describeProcess()}\n`)
    this.#end = head.length
    this.#descriptor = openSync(join(this.#folder, this.#name), 'w', 0o600)
    writeSync(this.#descriptor, head)
    return this.#descriptor
  }
}

/** Ends the leases of the processes that have certainly ended, and deletes the notes that nobody can use. Never rejects. */
export async function endDeadLeases(
  directory: string,
  end: (leases: readonly NotedLease[]) => Promise<void>,
): Promise<void> {
  const folder = join(directory, FOLDER)
  let names: readonly string[] = []
  tolerate(() => {
    names = readdirSync(folder)
  })
  const settle = async (path: string): Promise<void> => {
    const bytes = readFileSync(path)
    const start = bytes.indexOf('\n') + 1
    const state = stateOfProcess(bytes.toString('utf8', 0, start))
    if (state === 'gone') await end(leasesIn(bytes.subarray(start)))
    if (state !== 'alive') rmSync(path)
  }
  await Promise.allSettled(names.map((name) => settle(join(folder, name))))
}

function leasesIn(slots: Buffer): readonly NotedLease[] {
  return Array.from({ length: Math.floor(slots.length / SLOT_BYTES) }, (_, at) => ({
    shard: slots.readDoubleLE(at * SLOT_BYTES),
    id: slots.readDoubleLE(at * SLOT_BYTES + 8),
  })).filter(({ id }) => id > 0)
}
