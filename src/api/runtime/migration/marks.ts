/** Keeps the progress of a migration in the marks of an engine, so that any later run can go on or cancel. */

import { TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, MarkSubject, MigrationMark } from '../../../contract/contract.ts'
import type { CopyNote } from '../../message/topic/purge.ts'
import type { Comparison, Sum } from './digest.ts'
import { type MigrationPorts, migrationOf, type Side } from './side.ts'

/** How long handlers may take to finish their messages before the source is frozen. */
const DRAIN_MS: Millis = 3000
const POLL_MS: Millis = 50

/** The facts that a run stores as JSON in the note of a mark. */
interface Note extends CopyNote {
  /** Tells this engine from all others, whichever address it has. */
  readonly self: string
  /** The `self` of the other engine, or the address of a broker. */
  readonly partner?: string | undefined
  /** Makes the marks of two runs differ, so that the engine refuses the slower one. */
  readonly run?: string
  /** Set while an engine is filling whose own data had moved: the `other` of that mark. */
  readonly movedTo?: string | undefined
  /** Set while an engine is filling that may have data of its own, because no run has checked that since the mark. */
  readonly isUnchecked?: boolean | undefined
  /** Set while the migration has paused the queues: those that were paused before. */
  readonly paused?: readonly string[] | undefined
  /** Set with the mark `'moved'`, so that a later run can end with the comparison. */
  readonly sums?: Sums | undefined
}

/** The results of the switch. The target changes after it. */
interface Sums {
  readonly comparisons: readonly Comparison[]
  /** The keys of the target. */
  readonly keys?: Sum
  /** How many messages a broker has acknowledged. */
  readonly messages?: number
}

export function noteOf(mark: MigrationMark): Note {
  return JSON.parse(mark.note)
}

type Ports = Omit<MigrationPorts, 'source' | 'target'>

/** The mark that some subjects of an engine share. */
export class SharedMigrationMark {
  readonly #side: Side
  readonly #subjects: readonly MarkSubject[]
  readonly #ports: Ports
  readonly #run: string
  #mark: MigrationMark
  /** Runs may share only some of their queues and topics, so each begins above the steps of all of them. */
  readonly #floor: number
  /** The marks of all subjects of the engine, as they were at first. */
  readonly all: ReadonlyMap<MarkSubject, MigrationMark>

  static async read(side: Side, subjects: readonly MarkSubject[], ports: Ports): Promise<SharedMigrationMark> {
    return new SharedMigrationMark(
      side,
      subjects,
      ports,
      side.isBlank === true ? new Map() : await migrationOf(side).marks(ports.call),
    )
  }

  constructor(side: Side, subjects: readonly MarkSubject[], ports: Ports, all: SharedMigrationMark['all']) {
    this.#side = side
    this.#subjects = subjects
    this.#ports = ports
    this.#run = randomId(ports.random).toString(36)
    this.all = all
    const others = subjects.includes('engine') ? [] : [...all].filter(([subject]) => subject !== 'engine')
    this.#floor = others.reduce((floor, [, { step }]) => Math.max(floor, step), 0)
    const [newest] = this.found.toSorted((one, other) => other.step - one.step)
    this.#mark = newest ?? { state: 'open', step: 0, other: '', note: JSON.stringify({ self: this.#run }) }
  }

  get mark(): MigrationMark {
    return this.#mark
  }

  /** The marks that the subjects had at first. */
  get found(): readonly MigrationMark[] {
    return this.#subjects.flatMap((subject) => this.all.get(subject) ?? [])
  }

  get note(): Note {
    return noteOf(this.#mark)
  }

  /** Rejects with `FENCED` if another run has set a mark since this one has read or set its last. */
  async set(state: MigrationMark['state'], change: Partial<Note> & { readonly other?: string } = {}): Promise<void> {
    const { other = this.#mark.other, ...changed } = change
    const note = JSON.stringify({ ...this.note, sums: undefined, ...changed, run: this.#run })
    const next = { state, step: Math.max(this.#mark.step, this.#floor) + 1, other: other.slice(0, 64), note }
    await migrationOf(this.#side).mark(this.#subjects, next, this.#longCall)
    this.#mark = next
  }

  /** Sets the present mark again, because a run that died may have given it to only some shards. */
  async repeat(): Promise<void> {
    if (this.#mark.step > 0) await migrationOf(this.#side).mark(this.#subjects, this.#mark, this.#longCall)
  }

  /** Rejects with `FENCED` if another run has taken over, or moves the whole engine. Resolves with the present marks. */
  async confirm(): Promise<SharedMigrationMark['all']> {
    const all = await migrationOf(this.#side).marks(this.#ports.call)
    const isOwn = (subject: MarkSubject): boolean => all.get(subject)?.step === this.#mark.step
    const isLeft = this.#subjects.includes('engine') || (all.get('engine')?.state ?? 'open') === 'open'
    if (isLeft && this.#subjects.every(isOwn)) return all
    throw new TroupeError('FENCED', 'another run has taken this migration over, or has ended it: let that one finish')
  }

  /** Stops the deliveries, and gives the handlers some time, so that few messages are handled in both engines. */
  async drain(): Promise<void> {
    const { clock, call, onProgress } = this.#ports
    const { queueAdmin } = this.#side.driver
    const states = async (): Promise<{ name: string; isPaused: boolean; leased: number }[]> =>
      ((await queueAdmin.overview?.(call)) ?? []).filter(({ name }) => this.#covers(name))
    const queues = await states()
    await this.set('open', { paused: queues.filter(({ isPaused }) => isPaused).map(({ name }) => name) })
    onProgress('waiting for the handlers of messages')
    await allEnded(queues.map(({ name }) => this.#pause(name, true, call)))
    const deadline = clock.now() + DRAIN_MS
    while (clock.now() < deadline && (await states()).some(({ leased }) => leased > 0))
      await pause(this.#ports, POLL_MS, call.signal)
  }

  /** Lets programs use the data as before the migration. By default, that cancels it. */
  async reopen(change: Pick<Note, 'partner' | 'isCopying'> = { isCopying: undefined }): Promise<void> {
    const { paused } = this.note
    const { queueAdmin } = this.#side.driver
    await this.set('open', change)
    if (paused === undefined) return
    const queues = (await queueAdmin.queues(this.#longCall)).map(({ name }) => name)
    const resumed = queues.filter((name) => this.#covers(name) && !paused.includes(name))
    await allEnded(resumed.map((name) => this.#pause(name, false, this.#longCall)))
    await this.set('open', { paused: undefined })
  }

  /** Reopens the data after a failure of this run, unless another run has taken over or the data has moved. */
  async retreat(): Promise<void> {
    const present = await SharedMigrationMark.read(this.#side, this.#subjects, { ...this.#ports, call: this.#longCall })
    if (present.note.run === this.#run && present.mark.state !== 'moved') await present.reopen({})
  }

  #pause(queue: string, isPaused: boolean, call: CallOptions): Promise<void> {
    const subject = this.#subjects.includes('engine') ? 'engine' : (`queue ${queue}` as const)
    const fenced = migrationOf(this.#side).pause?.(queue, isPaused, { ...call, subject, step: this.#mark.step })
    return fenced ?? this.#side.driver.queueAdmin.pause(queue, isPaused, call)
  }

  /** An interruption must not end a change of marks, which would leave the programs barred. */
  get #longCall(): CallOptions {
    const { signal: _signal, ...call } = this.#ports.call
    return call
  }

  #covers(queue: string): boolean {
    return this.#subjects.includes('engine') || this.#subjects.includes(`queue ${queue}`)
  }
}
