/** Implements the handles of workflows and runs: checks arguments, and encodes and decodes values. */

import { badArgument, checkInteger, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import { publicCalls } from '../../../call/public-call.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { CALL_OPTIONS, type Checked, callOf, checkedCall, checkSignal, NO_OPTIONS } from '../../data/call.ts'
import { checkBound } from '../../data/key.ts'
import { READING } from '../../data/reading.ts'
import { isPromise } from '../../data/waiting.ts'
import type { OwnReading } from '../../message/follow.ts'
import type {
  ForkOptions,
  RunEvent,
  RunHandle,
  RunSignalOptions,
  RunStatus,
  RunStreamEntry,
  RunStreamOptions,
  StartOptions,
  TroupeWorkflow,
} from '../definition/handle.ts'
import { checkLabel, checkPriority, checkRunId, RUN_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import type { RunRequest } from '../definition/request.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { End } from '../history/changes.ts'
import { checkedLabels } from '../history/labels.ts'
import type { Order, SentSignal, Start } from '../history/mail.ts'
import { derived, fingerprintOf, tried } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import { validInput } from '../replay/input.ts'
import type { RequestKind } from '../replay/requests.ts'
import { validSignal } from '../run/checked.ts'
import type { Commander } from './commander.ts'
import { deleteRun } from './delete.ts'
import { followRun } from './follow.ts'
import { fork } from './fork.ts'
import { eventsOf, readRun, statusOf } from './inspect.ts'
import { readStream } from './stream.ts'

const START_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'id', 'labels', 'priority'])
const STREAM_OPTIONS: ReadonlySet<string> = new Set(['from', 'signal'])
const SIGNAL_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'deduplicate'])
const FORK_OPTIONS: ReadonlySet<string> = new Set([...START_OPTIONS, 'from', 'count'])
const UNCHECKED = { isUnchecked: true } as const

export class WorkflowHandle implements TroupeWorkflow {
  static {
    publicCalls(WorkflowHandle.prototype, {
      log: ({ commander }) => commander.log,
      except: ['inTrace', 'newId', 'numberOf', 'signalOf', 'ask', 'resultOf'],
      handler: ['startAndUpdate'],
    })
  }

  readonly commander: Commander
  /** Undefined for a tool, which knows only the name. */
  readonly definition: WorkflowDefinition | undefined
  readonly #trace: string | undefined

  constructor(commander: Commander, definition: WorkflowDefinition | undefined, trace?: string) {
    this.commander = commander
    this.definition = definition
    this.#trace = trace
  }

  /** Returns a handle whose runs belong to this W3C `traceparent`. It serves the HTTP API, whose client has no tracer. */
  inTrace(traceparent: string): WorkflowHandle {
    return new WorkflowHandle(this.commander, this.definition, traceparent)
  }

  async start(input: unknown, given: StartOptions = NO_OPTIONS): Promise<RunHandle> {
    const options = checkedCall('workflow.start', given, START_OPTIONS)
    return this.#start(options.id, input, undefined, options)
  }

  async startAndSignal(
    id: string,
    input: unknown,
    name: string,
    ...[value, options = NO_OPTIONS]: [unknown?, RunSignalOptions?]
  ): Promise<RunHandle> {
    const call = checkedCall('workflow.startAndSignal', options, SIGNAL_OPTIONS)
    checkRunId(id)
    return this.#start(id, input, await this.signalOf(name, value, call), call)
  }

  startAndUpdate(id: string, input: unknown, update: Named, ...[value, given]: Asking): Promise<never> {
    return this.ask({ id, type: 'update', caller: 'workflow.startAndUpdate', start: { input } }, update, value, given)
  }

  /** Sends an update or a query, and resolves with its answer. */
  async ask(
    { id, type, caller, start }: Question,
    request: Named,
    input: unknown,
    given: RunSignalOptions = NO_OPTIONS,
  ): Promise<never> {
    const { commander } = this
    const options = checkedCall(caller, given, type === 'update' ? SIGNAL_OPTIONS : CALL_OPTIONS)
    const maker = type === 'update' ? 'defineUpdate' : 'defineQuery'
    if (typeof request !== 'string' && request?.kind !== type)
      throw badArgument(`the ${type}`, `a name, or the result of ${maker}()`, request)
    const name = typeof request === 'string' ? request : request.name
    checkLabel(`the name of the ${type}`, name)
    const value = commander.store.values.for(this.definition).encode(input, `the input of ${type} '${name}'`)
    // A signal may have the same name and deduplication id.
    const asked = { type, name, value, number: derived(type, this.numberOf(options)) }
    const call = callOf(options)
    if (start === undefined)
      return this.resultOf(await commander.reach(id, call, () => commander.ask(id, asked, call))) as never
    checkRunId(id)
    refuseWithin(commander.store.parts.driver, 'an update')
    const command = await this.#startOf(id, start.input, asked)
    return this.resultOf(await commander.startAndAsk(id, command, asked, call)) as never
  }

  resultOf({ state, value }: End): unknown {
    const { values } = this.commander.store
    if (state === 'completed') return values.decode(value)
    throw values.decodeError(value, this.definition?.options.errors)
  }

  run(id: string): RunHandle {
    checkRunId(id)
    return new WorkflowRunHandle(this, id)
  }

  newId(): string {
    const { random } = this.commander.store.parts
    return randomId(random).toString(36) + randomId(random).toString(36)
  }

  /** Returns the number by which a run recognises the repeats of a signal or an update. */
  numberOf({ deduplicate }: RunSignalOptions): number {
    if (deduplicate === undefined) return randomId(this.commander.store.parts.random)
    checkBound('deduplicate', deduplicate)
    return derived(deduplicate)
  }

  /** Encodes the value at once unless its schema is asynchronous, so that later changes of it do not count. */
  async signalOf(name: string, given: unknown, options: RunSignalOptions): Promise<SentSignal> {
    const { values } = this.commander.store
    checkLabel('the name of a signal', name)
    const number = this.numberOf(options)
    const value = values.for(this.definition).convert(given)
    const valid = this.definition === undefined ? value : validSignal(this.definition, name, value)
    return {
      name,
      number,
      value: values.encode(valid !== value && isPromise(valid) ? await valid : valid, `signal '${name}'`),
    }
  }

  async #start(
    named: string | undefined,
    raw: unknown,
    signal: SentSignal | undefined,
    options: Checked<StartOptions>,
  ): Promise<RunHandle> {
    const { commander } = this
    let id = named === undefined ? this.newId() : named
    checkRunId(id)
    const labels = options.labels === undefined ? undefined : checkedLabels(options.labels)
    const { priority } = options
    checkPriority(priority)
    const start = await this.#startOf(id, raw, signal)
    const working = named ?? commander.workingId(id, callOf(options))
    id = typeof working === 'string' ? working : await working
    await commander.start(id, Object.assign(start, { labels, signal, priority }), callOf(options))
    return new WorkflowRunHandle(this, id)
  }

  /** @param sent the signal or the update that comes with the start */
  async #startOf(id: string, raw: unknown, sent: SentSignal | undefined): Promise<Start> {
    const { commander, definition } = this
    const given = commander.store.values.for(definition).convert(raw)
    // The schema may accept a value that cannot be stored.
    const givenHash = definition?.options.input && tried(() => fingerprintOf(commander.store.values.encodeOwn(given)))
    const valid = definition === undefined ? given : validInput(definition, given)
    const input = commander.store.values.encode(
      valid !== given && isPromise(valid) ? await valid : valid,
      `the input of run '${id}'`,
    )
    const bytes = input.length + (sent?.value.length ?? 0)
    if (bytes > RUN_VALUE_LIMIT_BYTES)
      throw new TroupeError(
        'TOO_LARGE',
        `an input and its signal or update must have at most ${RUN_VALUE_LIMIT_BYTES} bytes together, got ${bytes}: send them one by one`,
      )
    return { type: 'start', input, givenHash, trace: this.#trace, ...(definition === undefined && UNCHECKED) }
  }
}

type Named = Pick<RunRequest<RequestKind, never, unknown>, 'kind' | 'name'> | string
type Asking = [input?: unknown, options?: RunSignalOptions]

interface Question {
  readonly id: string
  readonly type: RequestKind
  /** The name of the call in errors. */
  readonly caller: string
  /** The input with which the run starts if it does not exist. */
  readonly start?: { readonly input: unknown }
}

class WorkflowRunHandle implements RunHandle {
  static {
    publicCalls(WorkflowRunHandle.prototype, {
      handler: ['result', 'update', 'query'],
      log: (self) => self.#commander.log,
    })
    Reflect.set(WorkflowRunHandle.prototype, READING, (self: WorkflowRunHandle): OwnReading => {
      const { parts, store } = self.#commander
      const follow: OwnReading['follow'] = (client) => followRun(self.#commander, self.id, client)
      return { parts, name: `run ${store.workflow} ${self.id}`, rules: undefined, follow }
    })
  }

  readonly id: string
  readonly #workflow: WorkflowHandle
  readonly #commander: Commander

  constructor(workflow: WorkflowHandle, id: string) {
    this.#workflow = workflow
    this.#commander = workflow.commander
    this.id = id
  }

  async result(given: CallOptions<Duration> = NO_OPTIONS): Promise<unknown> {
    const options = checkedCall('run.result', given, CALL_OPTIONS)
    const { state, value } = await this.#reach(options, () => this.#commander.awaitEnd(this.id, options))
    const whole = await LargeValues.resolve(value, this.#commander.store.parts, callOf(options))
    return this.#workflow.resultOf({ state, value: whole })
  }

  update(update: Named, ...[input, options]: Asking): Promise<never> {
    return this.#workflow.ask({ id: this.id, type: 'update', caller: 'run.update' }, update, input, options)
  }

  query(query: Named, ...[input, options]: Asking): Promise<never> {
    return this.#workflow.ask({ id: this.id, type: 'query', caller: 'run.query' }, query, input, options)
  }

  stream<Value>(options: RunStreamOptions = NO_OPTIONS): AsyncIterable<RunStreamEntry<Value>> {
    refuseUnknownOptions('run.stream', options, STREAM_OPTIONS)
    const { from = 0, ...call } = options
    checkInteger('from', from, 0)
    checkSignal(call.signal)
    const read = (): AsyncIterator<RunStreamEntry> => readStream(this.#commander, this.id, from, call)
    return { [Symbol.asyncIterator]: read as () => AsyncIterator<RunStreamEntry<Value>> }
  }

  async signal(name: string, value?: unknown, given: RunSignalOptions = NO_OPTIONS): Promise<void> {
    const options = checkedCall('run.signal', given, SIGNAL_OPTIONS)
    const signal = await this.#workflow.signalOf(name, value, options)
    const command = { type: 'signal', signal, ...(this.#workflow.definition === undefined && UNCHECKED) } as const
    await this.#reach(options, () => this.#commander.sendInOrder(this.id, command, callOf(options)))
  }

  async status(given: CallOptions<Duration> = NO_OPTIONS): Promise<RunStatus | undefined> {
    const options = checkedCall('run.status', given, CALL_OPTIONS)
    const { store } = this.#commander
    const head = await this.#commander.headOf(this.id, options)
    return head && statusOf(store, this.id, head)
  }

  async history(given: CallOptions<Duration> = NO_OPTIONS): Promise<readonly RunEvent[]> {
    const options = checkedCall('run.history', given, CALL_OPTIONS)
    const { store } = this.#commander
    const { head, records } = await this.#reach(options, () => readRun(store, this.id, options))
    return eventsOf([...records, ...head.notes], store.values)
  }

  cancel(options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    return this.#order('cancel', options)
  }

  kill(options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    return this.#order('kill', options).catch((error: unknown) => {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      return this.#commander.killDamaged(this.id, checkedCall('run.kill', options, CALL_OPTIONS))
    })
  }

  resume(options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    return this.#order('resume', options)
  }

  async delete(given: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    const options = checkedCall('run.delete', given, CALL_OPTIONS)
    return this.#reach(options, () => deleteRun(this.#commander.store, this.id, callOf(options)))
  }

  async fork(given: ForkOptions): Promise<RunHandle> {
    const options = checkedCall('run.fork', given, FORK_OPTIONS)
    const { from, count = 1, id = this.#workflow.newId(), labels = {}, priority } = options
    checkPriority(priority)
    checkLabel('from', from)
    checkInteger('count', count, 1)
    checkRunId(id)
    const wanted = { origin: this.id, id, from, count, priority, labels: checkedLabels(labels) }
    await fork(this.#commander, wanted, callOf(options))
    return new WorkflowRunHandle(this.#workflow, id)
  }

  async #order(type: Order['type'], given: CallOptions<Duration>): Promise<boolean> {
    const options = checkedCall(`run.${type}`, given, CALL_OPTIONS)
    const order = { type, number: randomId(this.#commander.store.parts.random) }
    return this.#reach(options, () => this.#commander.send(this.id, order, options))
  }

  #reach<Result>(options: CallOptions, call: () => Promise<Result>): Promise<Result> {
    return this.#commander.reach(this.id, callOf(options), call)
  }
}
