/** The schedules of the native driver. Each is stored in the shard that its messages go to. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { decodeHeaders, encodeHeaders } from '../../../base/binary/headers.ts'
import { CronTimes } from '../../../base/calendar/cron.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type { CallOptions, NamedQueue, ScheduleRule, ScheduleStatus, Schedules } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import {
  decodeScheduleStatuses,
  encodeScheduleName,
  encodeSchedulePause,
  encodeSchedulePut,
  firingId,
  SCHEDULE_COMMAND,
  SCHEDULE_QUERY,
  type ScheduleDefinition,
  type ScheduleStatus as StoredSchedule,
  scheduleKey,
} from '../../format/command/schedule.ts'
import { encodePage } from '../../format/command/topic.ts'
import { ASK, commandVerb, type Done, type Encode } from '../route/body.ts'
import { readPages } from '../route/lists.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import type { QueueRuleBook } from './rules.ts'

const PUT = commandVerb(SCHEDULE_COMMAND.schedulePut)
const REMOVE = commandVerb(SCHEDULE_COMMAND.scheduleRemove)
const PAUSE = commandVerb(SCHEDULE_COMMAND.schedulePause)

interface ScheduleName {
  readonly queue: string
  readonly id: string
}

export class NativeSchedules implements Schedules {
  readonly #router: Router
  readonly #rules: QueueRuleBook
  readonly #cronTimes = new CronTimes()

  constructor(router: Router, rules: QueueRuleBook) {
    this.#router = router
    this.#rules = rules
  }

  async schedule(queue: NamedQueue, id: string, rule: ScheduleRule, options: CallOptions): Promise<void> {
    if ('cron' in rule.rule) this.#cronTimes.check(rule.rule.cron, rule.rule.timeZone)
    const { name, rules } = await this.#rules.current(queue, options)
    await this.#router.whenReady(options)
    const definition = definitionOf(rule)
    const schedule = { queue: name, id }
    const shards = [this.#router.shardOf(name, id), this.#router.shardOf(name, '')]
    const [shard = 0, other = 0] = rules.single ? shards.reverse() : shards
    const before = other === shard ? undefined : await this.#look(schedule, other, options)
    const value = this.#router.bodies.write((writer) => encodeSchedulePut(writer, schedule, definition))
    const set = this.#router.submit(new Operation(PUT, { shard, value }), options)
    if (before === undefined) {
      await set
      return
    }
    // The queue's messages have moved to other shards since the schedule was set.
    await inSteps(async (step) => {
      const pause = before.isPaused ? [this.#router.ask(PAUSE, shard, options, pausing(schedule, true))] : []
      await allEnded([set, ...pause].map(step))
      await step(this.#router.ask(REMOVE, other, options, naming(schedule)))
    })
  }

  unschedule(queue: string, id: string, options: CallOptions): Promise<boolean> {
    return this.#find({ queue, id }, { verb: REMOVE, encode: naming({ queue, id }) }, options)
  }

  pauseSchedule(name: ScheduleName, isPaused: boolean, options: CallOptions): Promise<boolean> {
    return this.#find(name, { verb: PAUSE, encode: pausing(name, isPaused) }, options)
  }

  /** Counts the schedules of a queue. Reads all schedules only if the queue has any. */
  async count(queue: string, options: CallOptions): Promise<number> {
    const shards = await this.#router.whenReady(options)
    const value = this.#router.bodies.write((writer) => encodeQuery(writer, scheduleKey(queue, ''), 1))
    const answers = shards.map((shard) => this.#router.submit(new Operation(ASK, { shard, value }), options))
    const first = (await Promise.all(answers)).flatMap((answer) => decodePage(answer).schedules)
    if (!first.some((schedule) => schedule.queue === queue)) return 0
    return (await this.schedules(options)).filter((schedule) => schedule.queue === queue).length
  }

  async schedules(options: CallOptions): Promise<readonly ScheduleStatus[]> {
    const found: ScheduleStatus[] = []
    await readPages(this.#router, { encode: encodeQuery }, options, (answer) => {
      const { hasMore, schedules } = decodePage(answer)
      found.push(...schedules.map(present))
      const last = schedules.at(-1)
      return hasMore && last !== undefined ? scheduleKey(last.queue, last.id) : undefined
    })
    return found
  }

  /**
   * Changes a schedule in both places where it may be, because this driver may not know whether the queue is limited to
   * one shard. Returns whether it was found.
   */
  async #find(
    { queue, id }: ScheduleName,
    { verb, encode }: { readonly verb: Verb<Done>; readonly encode: Encode },
    options: CallOptions,
  ): Promise<boolean> {
    await this.#router.whenReady(options)
    const shards = new Set([this.#router.shardOf(queue, id), this.#router.shardOf(queue, '')])
    const answers = await inSteps((step) =>
      allEnded([...shards].map((shard) => step(this.#router.ask(verb, shard, options, encode)))),
    )
    return answers.some(({ status }) => status === 'ok')
  }

  async #look(name: ScheduleName, shard: number, options: CallOptions): Promise<StoredSchedule | undefined> {
    const answer = await this.#router.ask(ASK, shard, options, (writer) => {
      writer.u8(SCHEDULE_QUERY.schedule)
      encodeScheduleName(writer, name.queue, name.id)
    })
    const reader = new ByteReader(answer, ANSWER_HEAD_BYTES)
    return reader.remaining === 0 ? undefined : decodeScheduleStatuses(reader, 1)[0]
  }
}

function encodeQuery(writer: ByteWriter, after: string, limit: number): void {
  writer.u8(SCHEDULE_QUERY.schedules)
  encodePage(writer, after, limit)
}

function decodePage(answer: Uint8Array): { readonly hasMore: boolean; readonly schedules: readonly StoredSchedule[] } {
  const reader = new ByteReader(answer, ANSWER_HEAD_BYTES)
  const hasMore = reader.u8() === 1
  return { hasMore, schedules: decodeScheduleStatuses(reader, reader.u32()) }
}

function naming({ queue, id }: ScheduleName): Encode {
  return (writer) => encodeScheduleName(writer, queue, id)
}

function pausing({ queue, id }: ScheduleName, isPaused: boolean): Encode {
  return (writer) => encodeSchedulePause(writer, queue, id, isPaused)
}

export function definitionOf(given: ScheduleRule): ScheduleDefinition {
  const { rule, until, missed, overlap = 'queue', payload, headers } = given
  const rest = { until: micros(until), missed, overlap, headers: encodeHeaders(headers), payload }
  if ('cron' in rule) return { rule: 'cron', spec: rule.cron, timeZone: rule.timeZone, everyMs: 0, at: 0, ...rest }
  const plain = { spec: '', timeZone: '' }
  if ('at' in rule) return { rule: 'at', ...plain, everyMs: 0, at: micros(rule.at), ...rest }
  return { rule: 'every', ...plain, everyMs: Math.max(1, Math.round(rule.every)), at: micros(rule.from), ...rest }
}

function present(stored: StoredSchedule): ScheduleStatus {
  const { definition, id, nextAt, firedAt } = stored
  return {
    id,
    queue: stored.queue,
    isPaused: stored.isPaused,
    nextAt: nextAt === undefined ? undefined : nextAt / 1000,
    lastFiring: firedAt === undefined ? undefined : firingId(id, firedAt),
    missedCount: stored.missedCount,
    missedTimes: stored.missedTimes.map((time) => time / 1000),
    skippedCount: stored.skippedCount,
    rule: ruleOf(definition),
    until: definition.until === 0 ? undefined : definition.until / 1000,
    missed: definition.missed,
    overlap: definition.overlap,
    headers: decodeHeaders(definition.headers),
    payload: definition.payload,
  }
}

function ruleOf({ rule, spec, timeZone, everyMs, at }: ScheduleDefinition): ScheduleRule['rule'] {
  if (rule === 'cron') return { cron: spec, timeZone }
  if (rule === 'at') return { at: at / 1000 }
  return at === 0 ? { every: everyMs } : { every: everyMs, from: at / 1000 }
}

function micros(time: number | undefined): number {
  return time === undefined || !Number.isFinite(time) ? 0 : Math.max(1, Math.round(time * 1000))
}
