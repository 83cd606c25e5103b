/** The records of a run's history, and the entries of its stream. */

import type { WallMillis } from '../../../base/time.ts'
import type { RunEvent, RunState } from '../definition/handle.ts'

export type CallKind = NonNullable<RunEvent['kind']>

/**
 * The rules that version 0.6.0 has introduced. A change that would alter the replay or the idempotency keys of a stored
 * run applies only if `history.rules >= RULES_0_6`. A program of 0.5.0 pauses such a run, and executes none of it.
 */
export const RULES_0_6 = 6
/** The version of the rules for new runs. */
export const RULES_VERSION = 6

/** `call` is the key of a call: see {@link callKey}. In a ticket, it may also be `RUN_TICKET`. */
type OfCall = { call: string }
/** `id` tells a command from all others, but not from its own repeats. */
type OfRequest = { name: string; id: number }
/** `sentAt` is the time of the message that has brought the record, which counts for deadlines. */
type Mailed = { sentAt?: WallMillis | undefined }
/** Only steps have attempts: the number is 0 for other calls. */
type Outcome = OfCall & Mailed & { attempt: number; began?: WallMillis }

/** Names a result that is stored outside its history. */
export interface LargeValue {
  readonly id: number
  readonly bytes: number
}

/** Takes the place of a large input or result of a run, also in messages and in the history of its parent. */
export interface Reference extends LargeValue {
  readonly workflow: string
  readonly run: string
  readonly nonce: number
  /** The `key` of an input, with which a fork or a retry asks for its place. */
  readonly key?: string | undefined
}

/** Matches the keys of waits. */
export const WAIT: RegExp = /^(sleep|signal|until) /
/** Marks a run whose input does not pass through the schema again. */
export const KEPT_INPUT = { type: 'mark', call: 'input' } as const
const INERT: ReadonlySet<RecordType> = new Set(['wait', 'answer', 'took', 'rules', 'race', 'offer', 'mark'])
/** No codec has this format, so earlier versions refuse a reference. */
const REFERENCE = 'r'

/** The fields of each type of record. Values and errors are encoded. */
interface Fields {
  /** `firstNonce` is the nonce of the message or fork that has started the run, and may come again. Otherwise it is 0. */
  start: { value: Uint8Array; firstNonce?: number; inherited?: string | undefined; priority?: number | undefined }
  rules: { version: number }
  /** With `large`, the value is empty. */
  done: Outcome & { value: Uint8Array; large?: LargeValue | undefined }
  retry: Outcome & { error: Uint8Array; nextAt: WallMillis }
  failed: Outcome & { error: Uint8Array }
  wait: OfCall & { deadline: WallMillis }
  signal: OfRequest & Mailed & { value: Uint8Array }
  /** A wait has taken the signal with this id. For a child, the id stands for the inputs from which its end follows. */
  took: OfCall & { id: number }
  /** Names a wait that has paused the run as a rival, or is `KEPT_INPUT`. */
  mark: OfCall
  /** A signal that the loser of a race has taken in an earlier history. People see it, and the code does not. */
  taken: Fields['signal']
  /** Stands for a signal or an update of an earlier history. */
  seen: OfRequest & Mailed & { cameAt?: WallMillis }
  update: OfRequest & { value: Uint8Array }
  /** The update that has come with the start. The code gets it at its beginning, and then owes an `update` or a refusal. */
  offer: Fields['update']
  answer: OfRequest & { value: Uint8Array; isError: boolean }
  /** The end of the `run.race` with this number. `members` has their names, the winner first. */
  race: { id: number; members: Uint8Array }
  spawn: OfCall & { child: Uint8Array }
  /** In a fork: a child of the origin. */
  adopt: Fields['spawn']
  cancelChild: OfCall
  killChild: OfCall
  /** A signal for another run is on its way. */
  sent: OfCall
  /** The request for a place within a limit, its grant and its end. */
  ask: OfCall & { id: number; ticket: Uint8Array }
  permit: OfCall & { id: number }
  release: OfCall & { id: number }
  /** The checkpoint of a step, and its latest write. `written` counts its values in the stream since the last repeat. */
  beat: OfCall & { id: number; checkpoint: Uint8Array; written: number }
  wrote: OfCall & { id: number; written: number }
  /** Another run waits for the result of this one. `parent` is JSON. */
  watcher: { parent: string }
  /** Follows the records that a fork has copied. */
  fork: { origin: Uint8Array }
  /** Follows the records of the run `origin`, whose step has finished late. This run only undoes that step. */
  debt: OfCall & Fields['fork']
  /** The run had failed, and goes on with `id` as its `Call.source`. Version 0.5.0 pauses at the unknown `call`. */
  retried: OfCall & { id: number; error: Uint8Array }
  /** An encoded record for `RunHistory.saved`. There, `undone` stands in the place of a step that runs again. */
  saved: { id: number; record: Uint8Array }
  undone: OfCall
  /** With an error that is not empty, the run fails, as at the end of its `timeout`. */
  cancel: { error: Uint8Array }
  /** With the id `derived(call, attempt)`, it ends the pause after that attempt. */
  resume: { id: number }
  recovered: { id: number }
  end: { state: RunState; value: Uint8Array }
}

export type RecordType = keyof Fields

/** A record before it gets its time. A signal that a fresh history takes over keeps its own. */
export type NewRecord<Type extends RecordType = RecordType> = {
  [Each in Type]: Readonly<{ type: Each; at?: WallMillis } & Fields[Each]>
}[Type]

/** `isFormer` says that version 0.3.0 has written the record. Only the frozen rules ask for that. */
type Stamp = Readonly<{ at: WallMillis; isFormer: boolean }>
export type HistoryRecord<Type extends RecordType = RecordType> = NewRecord<Type> & Stamp

export type OutcomeType = 'done' | 'retry' | 'failed'
/** The records of a step that may replace each other: see `Head.notes`. */
export type Note = HistoryRecord<'retry' | 'ask' | 'permit' | 'release' | 'beat' | 'wrote'>

/** The fields by which a history finds a record. */
export type RecordKey<Type extends RecordType = RecordType> = Readonly<
  { type: Type } & Partial<OfCall & OfRequest & { attempt: number; parent: string }>
>

/** A `repeat` voids the earlier values of its call. Its `value` is empty, or the failure that has ended the step. */
export interface StreamEntry {
  readonly type: 'value' | 'repeat'
  readonly call: string
  /** Tells the call from those of the run's other histories. */
  readonly nonce: number
  readonly value: Uint8Array
}

export function recordOf<Given extends NewRecord>(record: Given, now: WallMillis): Given & Stamp {
  return { ...record, at: Math.min(now, record.at ?? now), isFormer: false }
}

export function recordsOf<Type extends RecordType>(
  records: readonly HistoryRecord[],
  ...types: Type[]
): HistoryRecord<Type>[] {
  return records.filter(({ type }) => types.includes(type as Type)) as never
}

export function encodeReference(reference: Reference): Uint8Array {
  return new TextEncoder().encode(REFERENCE + JSON.stringify(reference))
}

export function referenceIn(value: Uint8Array): Reference | undefined {
  return value[0] === REFERENCE.charCodeAt(0) ? JSON.parse(new TextDecoder().decode(value.subarray(1))) : undefined
}

/** Names the value of a record if that lies outside the history. */
export function largeOf(record: HistoryRecord): LargeValue | undefined {
  if (record.type === 'done') return record.large ?? referenceIn(record.value)
  return record.type === 'start' || record.type === 'end' ? referenceIn(record.value) : undefined
}

export function isOutcome<Given extends RecordKey>(record: Given): record is Given & { type: OutcomeType } {
  return record.type === 'done' || record.type === 'retry' || record.type === 'failed'
}

/** Whether the record only notes something that the code has done, and never continues it. */
export function isInert({ type }: NewRecord): boolean {
  return INERT.has(type)
}

/** Whether the record has come from outside, so that it may be another one after a database has gone back. */
export function isInput(record: HistoryRecord): record is HistoryRecord<'signal' | 'update' | 'took'> {
  return record.type === 'took' ? record.call.startsWith('child ') : ['signal', 'update'].includes(record.type)
}

/** A history has each identity once, so a write that is repeated changes nothing. An attempt has only one outcome. */
export function identityOf(record: RecordKey): string {
  const type = record.type === 'seen' ? 'signal' : record.type
  const subject = record.call ?? record.name ?? record.parent ?? ''
  return `${isOutcome(record) ? 'outcome' : type} ${record.id ?? record.attempt ?? 0} ${subject}`
}

/** Names a call of the code by its name, and by how often the code has used that name. */
export function callKey(kind: CallKind, count: number, name: string): string {
  return `${kind} ${count} ${name}`
}

export function parseCall(key: string): { readonly kind: CallKind; readonly count: number; readonly name: string } {
  const first = key.indexOf(' ')
  const second = key.indexOf(' ', first + 1)
  return {
    kind: key.slice(0, first) as CallKind,
    count: Number(key.slice(first + 1, second)),
    name: key.slice(second + 1),
  }
}

/** Describes a call for people: `step 'charge'`, or `step 'charge' #2`. */
export function callTitle(key: string): string {
  const { kind, count, name } = parseCall(key)
  return `${kind}${name === '' ? '' : ` '${name}'`}${count === 1 ? '' : ` #${count}`}`
}

/** The name of the query with which tools ask a program for the open calls of a run. */
export const OPEN_CALLS_QUERY = 'troupe/open-calls'
