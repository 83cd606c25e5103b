/** Follows the commits of a round, and keeps what a kill must not change: the steps and ends of runs, and their effects. */

import { decodeFailure, failureRecord } from '../../api/message/failure-record.ts'
import type { WorkflowDefinition } from '../../api/workflow/definition/workflow.ts'
import { decodeHead, type Head, hasEnded, isTombstone } from '../../api/workflow/history/head.ts'
import { PLACEMENT } from '../../api/workflow/history/mail.ts'
import { callTitle, type HistoryRecord, isOutcome } from '../../api/workflow/history/record.ts'
import { endOf, RunStore, type StoreParts } from '../../api/workflow/history/store.ts'
import { LargeValues } from '../../api/workflow/large/values.ts'
import type { TransactionEffect } from '../../contract/contract.ts'
import type { TestPorts } from './ports.ts'

/** Texts by the names of the things that they describe, in the order in which these first happened. */
export type Facts = Map<string, string>

export interface RecordedRun {
  readonly store: RunStore
  readonly id: string
  /** How often the run has begun with a fresh history. */
  readonly renewals: number
  head: Head
  /** The result or the error, once the run has ended. */
  end?: Uint8Array
  /** How many records of the history the recorder has seen. */
  position: number
}

export class Recorder {
  readonly runs: Map<string, RecordedRun> = new Map()
  /** How each call of the code has ended. */
  readonly calls: Facts = new Map()
  /** The results of steps, which may explain another difference. */
  readonly results: Facts = new Map()
  /** How each run has ended. */
  readonly ends: Facts = new Map()
  /** The last value of each key, and the messages of each step. */
  readonly effects: Facts = new Map()
  /** The time from the start of the round to the end of each run. */
  readonly durations: Map<string, number> = new Map()
  readonly #stores: readonly RunStore[]
  readonly #parts: StoreParts
  readonly #show: TestPorts['show']

  constructor(workflows: readonly WorkflowDefinition[], parts: StoreParts, show: TestPorts['show']) {
    this.#stores = workflows.map(({ name }) => new RunStore(name, parts))
    this.#parts = parts
    this.#show = show
  }

  runOf(workflow: string, id: string): RecordedRun | undefined {
    return this.runs.get(`${workflow} ${id}`)
  }

  titleOf(workflow: string, id: string): string {
    const renewals = this.runOf(workflow, id)?.renewals ?? 0
    return `run '${id}' of workflow '${workflow}'${renewals > 0 ? ` (history ${renewals + 1})` : ''}`
  }

  /** Describes the runs that have not ended. */
  unfinished(): string[] {
    return [...this.runs.values()]
      .filter(({ head }) => !hasEnded(head))
      .map(({ store, id, head: { state, waitsFor, error } }) => {
        const why = [waitsFor.length > 0 ? ` for ${waitsFor.join(', ')}` : '', decodeFailure(error)?.message]
        return `${store.nameOf(id)} is ${state}${why.filter((each) => each !== undefined).join(': ')}`
      })
  }

  /** Notes a commit. Resolves with the point that the round has reached, if the commit has changed a run. */
  async committed(effects: readonly TransactionEffect[]): Promise<string | undefined> {
    let point: string | undefined
    let writer = 'a transaction'
    for (const effect of effects) {
      if (effect.type !== 'set') continue
      const store = this.#stores.find(({ map }) => map === effect.map)
      if (store === undefined || isTombstone(decodeHead(effect.value))) continue
      const { title, head, last } = await this.#changed(store, effect.key, decodeHead(effect.value))
      if (last !== undefined) writer = `${isOutcome(last) ? callTitle(last.call) : `the ${last.type}`} of ${title}`
      point = last === undefined ? `while ${title} was ${head.state}` : `after the commit of ${writer}`
    }
    for (const effect of effects) this.#effect(effect, writer)
    return point
  }

  async #changed(
    store: RunStore,
    id: string,
    head: Head,
  ): Promise<{ title: string; head: Head; last: HistoryRecord | undefined }> {
    const known = this.runOf(store.workflow, id)
    const run =
      known?.head.nonce === head.nonce ? known : { store, id, head, renewals: (known?.renewals ?? -1) + 1, position: 0 }
    run.head = head
    this.runs.set(`${store.workflow} ${id}`, run)
    const title = this.titleOf(store.workflow, id)
    const records = (await store.readRecords(id, head, {})).slice(run.position)
    run.position += records.length
    for (const record of records)
      this.#record(store, title, await new LargeValues(store).inlined({ run: id, nonce: head.nonce }, record, {}))
    if (hasEnded(head)) {
      const { state, value: stored } = endOf(head)
      const value = await LargeValues.resolve(stored, store.parts, {})
      Object.assign(run, { end: value })
      const end = state === 'completed' ? this.#show(store.values.decode(value)) : this.#error(store, value)
      this.ends.set(`the end of ${store.nameOf(id)}`, `${state} with ${end}`)
      this.durations.set(store.nameOf(id), this.#parts.clock.now())
    }
    return {
      title,
      head,
      last: records.find(isOutcome) ?? records.find(({ type }) => type !== 'rules' && type !== 'took'),
    }
  }

  #record(store: RunStore, title: string, record: HistoryRecord): void {
    const { type } = record
    if (type === 'start') this.calls.set(`the input of ${title}`, this.#show(store.values.decode(record.value)))
    if (type !== 'done' && type !== 'failed') return
    const name = `${callTitle(record.call)} of ${title}`
    this.calls.set(name, type)
    if (!record.call.startsWith('step')) return
    if (type === 'failed') this.results.set(name, this.#error(store, record.error))
    else if (record.value.length > 0) this.results.set(name, this.#show(store.values.decode(record.value)))
  }

  #error({ values }: RunStore, value: Uint8Array): string {
    const { name, message } = failureRecord(values.decodeError(value))
    return `${name}: ${message}`
  }

  #effect(effect: TransactionEffect, writer: string): void {
    const show = (bytes: Uint8Array): string => this.#show(this.#parts.codec.decode(bytes))
    const add = (target: string, key: string, payload: Uint8Array): void => {
      const name = `the output of ${writer} to ${target}`
      const message = `${show(payload)}${key === '' ? '' : ` with the key '${key}'`}`
      this.effects.set(name, [this.effects.get(name) ?? [], message].flat().join(', '))
    }
    if (effect.type === 'publish') add(`topic '${effect.topic.name}'`, effect.key, effect.payload)
    else if (effect.type === 'send') {
      const { queue, message } = effect
      if (!queue.name.startsWith(`${PLACEMENT}/mail/`)) add(`queue '${queue.name}'`, message.key, message.payload)
    } else if ((effect.type === 'set' || effect.type === 'delete') && !effect.map.startsWith(`${PLACEMENT}/`))
      this.effects.set(
        `key '${effect.key}' of map '${effect.map}'`,
        effect.type === 'set' ? show(effect.value) : 'deleted',
      )
  }
}
