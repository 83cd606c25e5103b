/** Moves some queues and topics to a broker. The source bars only these, and goes on with its other data. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { MarkSubject, NamedQueue, NamedTopic } from '../../../contract/contract.ts'
import { OWN_NAME } from '../../../contract/convention/namespace.ts'
import { requireFacet } from '../../../contract/middleware/complete.ts'
import { abilityOf, usedBy } from '../../../contract/middleware/lacking.ts'
import { lossesOfListeners, lossesOfQueue, sendQueue, usersOfQueue } from './broker-queues.ts'
import { BrokerTopic } from './broker-topic.ts'
import { isEqual, totalOf } from './digest.ts'
import type { Moved } from './engine-move.ts'
import { finalGroups } from './final-groups.ts'
import { noteOf, SharedMigrationMark } from './marks.ts'
import type { Plan } from './plan.ts'
import { type BrokerPorts, differs, type MigrationPorts, migrationOf, type Side, sizeOfQueue } from './side.ts'

/** The full names of queues and topics. `'*'` stands for all, except for Troupe's own queues. */
export interface Selection {
  readonly queues: readonly string[]
  readonly topics: readonly string[]
}

export interface Chosen {
  readonly queues: readonly NamedQueue[]
  readonly topics: readonly NamedTopic[]
}

const MOST_SUBJECTS = 1000

export async function choose(
  source: Side,
  selection: Selection,
  { call }: Pick<MigrationPorts, 'call'>,
): Promise<Chosen> {
  const pick = <Named extends NamedQueue | NamedTopic>(
    kind: string,
    names: readonly string[],
    all: readonly Named[],
  ): Named[] => {
    const known = all.filter(({ name }) => !OWN_NAME.test(name))
    const unknown = names.find((name) => name !== '*' && !known.some((each) => each.name === name))
    if (unknown !== undefined)
      throw new TroupeError(
        'NOT_FOUND',
        unknownName(
          `${source.label} has no ${kind}`,
          unknown,
          known.map(({ name }) => name),
        ),
      )
    return known.filter(({ name }) => names.includes('*') || names.includes(name))
  }
  const all = (await migrationOf(source).queues(call)).map(({ name, rules }) => (rules ? { name, rules } : { name }))
  const queues = pick('queue', selection.queues, all)
  const topics = pick('topic', selection.topics, await source.driver.topicAdmin.topics(call))
  const count = queues.length + topics.length
  if (count === 0) throw new TroupeError('NOT_FOUND', `${source.label} has no such queues or topics`)
  if (count > MOST_SUBJECTS)
    throw invalidArgument(`one command moves at most ${MOST_SUBJECTS} queues and topics, got ${count}: name fewer`)
  return { queues, topics }
}

export function subjectsOf({ queues, topics }: Chosen): MarkSubject[] {
  return [...queues.map(({ name }) => `queue ${name}` as const), ...topics.map(({ name }) => `topic ${name}` as const)]
}

export class BrokerMove {
  readonly #ports: BrokerPorts
  readonly #chosen: Chosen
  readonly #marks: SharedMigrationMark

  static async read(ports: MigrationPorts, selection: Selection): Promise<BrokerMove> {
    const chosen = await choose(ports.source, selection, ports)
    return new BrokerMove(ports, chosen, await SharedMigrationMark.read(ports.source, subjectsOf(chosen), ports))
  }

  constructor(ports: MigrationPorts, chosen: Chosen, marks: SharedMigrationMark) {
    this.#ports = { ...ports, confirm: () => marks.confirm() }
    this.#chosen = chosen
    this.#marks = marks
  }

  /** The marks of the queues and topics in the source. */
  get marks(): SharedMigrationMark {
    return this.#marks
  }

  /** Whether an earlier run has marked them as moved to this broker. */
  get hasMoved(): boolean {
    return subjectsOf(this.#chosen).every(
      (subject) => this.#isBegun(subject) && this.#marks.all.get(subject)?.state === 'moved',
    )
  }

  /** Rejects unless the data can move to the broker. Changes nothing. */
  async plan(): Promise<Plan> {
    const { source, target, call } = this.#ports
    const { queues, topics } = this.#chosen
    for (const subject of ['engine', ...subjectsOf(this.#chosen)] as const) {
      const { state = 'open', other } = this.#marks.all.get(subject) ?? {}
      if (state === 'open' || (state === 'frozen' && subject !== 'engine' && this.#isBegun(subject))) continue
      const remedy = state === 'moved' ? 'leave it out' : 'finish or cancel that migration first'
      throw new TroupeError('CONFLICT', `the ${subject} is ${state} in a migration with ${other}: ${remedy}`)
    }
    await this.#refuseFeeds()
    const losses: string[] = []
    const amounts = { messages: 0, records: 0 }
    for (const queue of queues) {
      requireFacet(target.driver, 'queues')
      await this.#checkUnused(queue)
      const { living, dead } = await sizeOfQueue(source, queue.name, call)
      amounts.messages += living + dead
      losses.push(...(await lossesOfQueue(this.#ports, queue)))
    }
    for (const topic of topics) {
      if (await this.#hasRecords(topic)) throw inUse(target, `records in the topic '${topic.name}'`, 'topic delete')
      for (const { records } of await source.driver.topicAdmin.partitions(topic, call)) amounts.records += records
      const lacked = (target.driver.lacks ?? []).filter((each) => each === 'topics.compact' || each === 'topics.count')
      for (const feature of usedBy({ topic }, lacked))
        losses.push(`The rules of the topic '${topic.name}' need a broker that can ${abilityOf(feature)}.`)
    }
    losses.push(...(await lossesOfListeners(this.#ports, queues, topics.length > 0)))
    const changes = [
      ...(queues.length === 0
        ? []
        : [
            'Messages get new ids and times. Unless the broker has them, they lose `ttl` and `deduplicate`.',
            'Schedules of these queues rest until a program sets them again.',
          ]),
      ...(topics.length === 0 ? [] : ['Records get new offsets and times, and keep their order for each key.']),
    ]
    return { amounts, losses, changes }
  }

  /** Deletes nothing in the broker, where nobody can tell the copies of an earlier run from the data of programs. */
  async run(): Promise<Moved> {
    const { target } = this.#ports
    if (this.hasMoved) {
      for (const subject of subjectsOf(this.#chosen))
        await new SharedMigrationMark(this.#ports.source, [subject], this.#ports, this.#marks.all).repeat()
      return { pauseMs: undefined, comparisons: [], ...this.#marks.note.sums }
    }
    await this.#marks.reopen()
    await this.#marks.set('open', { partner: target.label, other: target.label, isCopying: true })
    const topics = this.#chosen.topics.map((topic) => new BrokerTopic(this.#ports, topic))
    try {
      // The second round has the records that were read during the first.
      for (const topic of [...topics, ...topics]) await topic.copyRead()
      return await this.#switch(topics)
    } catch (error) {
      await this.#marks.retreat().catch(() => {})
      throw error
    } finally {
      for (const topic of topics) topic.end()
    }
  }

  async #switch(topics: readonly BrokerTopic[]): Promise<Moved> {
    const { clock, source, target, call, onProgress } = this.#ports
    await this.#marks.drain()
    onProgress('switching: writes wait')
    const began = clock.now()
    await this.#marks.set('frozen')
    await this.#marks.confirm()
    await this.#refuseFeeds()
    await target.driver.migration?.raise?.(await migrationOf(source).highest(call), call)
    let messages = 0
    for (const queue of this.#chosen.queues) {
      // Another run or a program may have begun since the plan.
      await this.#checkUnused(queue)
      messages += await sendQueue(this.#ports, queue)
    }
    const groups = await finalGroups(
      this.#ports,
      topics.map(({ name }) => name),
    )
    const comparisons = []
    for (const topic of topics) comparisons.push(await topic.finish(groups.get(topic.name) ?? []))
    const unequal = comparisons.find((comparison) => !isEqual(comparison))
    if (unequal !== undefined) throw differs(`the digest of the ${unequal.what}`, this.#ports)
    const sent = this.#chosen.queues.length > 0 && { messages }
    // A note has no room for each topic.
    const kept = comparisons.length > 1 ? [totalOf('records', comparisons)] : comparisons
    await this.#marks.set('moved', { sums: { comparisons: kept, ...sent }, isCopying: undefined })
    const repeats = comparisons.reduce((sum, each) => sum + each.repeats, 0)
    return { pauseMs: clock.now() - began, comparisons, repeats, ...sent }
  }

  #isBegun(subject: MarkSubject): boolean {
    const mark = this.#marks.all.get(subject)
    return mark !== undefined && noteOf(mark).partner === this.#ports.target.label
  }

  /** A feed cannot reach another engine in the commit of its change. */
  async #refuseFeeds(): Promise<void> {
    const { source, call } = this.#ports
    const subjects: readonly string[] = subjectsOf(this.#chosen)
    const fed = (await source.driver.maps.feeds?.(call))?.find(({ kind, target }) =>
      subjects.includes(`${kind} ${target}`),
    )
    if (fed === undefined) return
    const rule = `the map '${fed.name}' has a feed to the ${fed.kind} '${fed.target}', which must stay in its engine`
    throw new TroupeError('UNSUPPORTED', `${rule}: leave it out, or remove the feed with \`feed: false\``)
  }

  async #checkUnused({ name }: NamedQueue): Promise<void> {
    if (((await usersOfQueue(this.#ports, name)) ?? 0) > 0)
      throw inUse(this.#ports.target, `messages or workers in the queue '${name}'`, 'queue purge')
  }

  async #hasRecords(topic: NamedTopic): Promise<boolean> {
    const { target, call } = this.#ports
    if (target.isBlank === true) return false
    const known = (await target.driver.topicAdmin.topics(call)).find(({ name }) => name === topic.name)
    return known !== undefined && (await target.driver.topicAdmin.partitions(known, call)).some(({ end }) => end > 0n)
  }
}

function inUse({ label }: Side, what: string, command: string): TroupeError {
  const remedy = `stop its programs, and delete the copies of an interrupted run with \`troupe ${command} --engine URL\``
  return new TroupeError('CONFLICT', `${label} has ${what} already: ${remedy}`)
}
