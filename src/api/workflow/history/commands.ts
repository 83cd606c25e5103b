/** Carries out commands on the log of a run: in the program that executes it, or in any other while there is none. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { WallMillis } from '../../../base/time.ts'
import { STEPS_LIMIT, WATCHERS_LIMIT } from '../definition/limits.ts'
import { cancelIfLate, cancelledError, finish, newHead, unreadOf, watchersOf } from './changes.ts'
import type { Draft } from './draft.ts'
import { type Head, hasEnded, NONE, type Parent } from './head.ts'
import { relabelled } from './labels.ts'
import type { Command, Order, SentSignal, Start, Ticket } from './mail.ts'
import type { NewRecord, RecordKey } from './record.ts'
import type { Change } from './run-log.ts'
import type { RunStore } from './store.ts'
import { fingerprintOf } from './values.ts'

/**
 * Returns the change for a command. Its result says whether the command has applied, now or before.
 *
 * @param wake lets the run go on after a change
 */
export function changeFor(command: Command, store: RunStore, wake: (draft: Draft) => void): Change<boolean> {
  const plan = (draft: Draft): boolean => {
    const [head, { length }] = [draft.head, draft.records]
    const hasApplied = apply(command, draft, store)
    const isWoken = hasApplied && command.type === 'wake'
    if (isWoken || draft.head !== head || draft.records.length > length) wake(draft)
    return hasApplied
  }
  const isForeign = command.type === 'wake' && command.alarm === 0
  const reads = isForeign ? 'again' : command.type === 'start' ? undefined : 'once'
  return {
    plan,
    reads,
    isAlone: command.type === 'kill',
    isRelief: command.type === 'kill' || command.type === 'cancel',
  }
}

export function notFound(name: string): TroupeError {
  return new TroupeError('NOT_FOUND', `${name} does not exist, or has expired: check the id, or start the run`)
}

function apply(command: Command, draft: Draft, store: RunStore): boolean {
  if (command.type === 'start') return start(command, draft, store)
  const { head } = draft
  if (head === undefined) throw notFound(store.nameOf(draft.id))
  switch (command.type) {
    case 'signal':
      return signal(command.signal, draft, store, command.sentAt)
    case 'outcome':
      return !hasEnded(head) && head.nonce === command.parent.nonce && outcome(command, draft, store)
    case 'permit':
      return !hasEnded(head) && permit(command.ticket, draft, store)
    case 'wake':
      if (hasEnded(head) || (command.alarm !== 0 && command.alarm !== head.alarm)) return false
      if (command.alarm !== 0) draft.change({ alarm: 0 })
      return true
    default:
      return order(command, head, draft, store)
  }
}

/** Returns false if a further parent asks for the result of a run that has ended, so that the run cannot send it. */
function start(command: Start, draft: Draft, store: RunStore): boolean {
  const { input, parent, trace = '', keep = 0, givenHash = 0, inherited, priority } = command
  const { head } = draft
  if (head === undefined) {
    if (command.nonce !== undefined && command.nonce === draft.deleted) return true
    const fresh = newHead(draft.now, command.nonce ?? randomId(store.parts.random))
    const labels = relabelled(NONE, command.labels ?? NONE)
    draft.begin(Object.assign(fresh, { inputHash: fingerprintOf(input), givenHash, parent, trace, keep, labels }))
    draft.add({ type: 'start', value: input, firstNonce: command.nonce ?? 0, inherited, priority })
  }
  if (command.signal !== undefined) return signal(command.signal, draft, store)
  const isOwnParent = parent !== undefined && head?.parent?.nonce === parent.nonce && head.parent.call === parent.call
  if (head === undefined || isOwnParent) return true
  const isItself = parent?.workflow === draft.workflow && parent.id === draft.id
  if (isItself || !hasInput(command, head, draft, store))
    throw new TroupeError(
      'CONFLICT',
      `${store.nameOf(draft.id)} ${isItself ? 'cannot be its own child' : 'exists with another input'}: choose another id`,
      { details: { state: head.state } },
    )
  if (parent === undefined) return true
  if (!hasEnded(head) && watch(parent, draft, store)) draft.change({ keep: Math.max(head.keep, keep) })
  return !hasEnded(head)
}

function hasInput({ input, givenHash, isAdopted }: Start, head: Head, draft: Draft, { values }: RunStore): boolean {
  if (isAdopted === true || head.givenHash === givenHash || head.inputHash === fingerprintOf(input)) return true
  const first = draft.history.records[0] ?? draft.records[0]
  return first?.type === 'start' && head.inputHash === fingerprintOf(first.value) && values.isSame(first.value, input)
}

function watch(parent: Parent, draft: Draft, store: RunStore): boolean {
  const record = { type: 'watcher', parent: JSON.stringify(parent) } as const
  if (draft.has(record) || watchersOf(draft).length < WATCHERS_LIMIT) return draft.add(record)
  throw new TroupeError(
    'TOO_LARGE',
    `${WATCHERS_LIMIT} runs wait for ${store.nameOf(draft.id)}, which is the limit: start this child again when it has ended`,
  )
}

export function signalRecord({ name, value, number }: SentSignal, sentAt?: WallMillis): NewRecord<'signal'> {
  return { type: 'signal', name, id: number, value, sentAt }
}

function signal(sent: SentSignal, draft: Draft, store: RunStore, sentAt?: WallMillis): boolean {
  const record = signalRecord(sent, sentAt)
  const { head } = draft
  // After a retry, a new signal must not overtake the old ones.
  for (const saved of draft.history.saved?.values() ?? NONE) if (saved.type === 'signal') draft.add(saved)
  if (head === undefined || draft.has(record)) return true
  checkRoom(record, head, draft, store)
  cancelIfLate(draft, store.values, sentAt)
  draft.change({ unread: unreadOf([...head.unread, [sent.name, 1]]) })
  return draft.add(record)
}

/** Throws unless the history can take this signal or update. */
export function checkRoom(record: RecordKey, head: Head, { id, history }: Draft, store: RunStore): void {
  if (hasEnded(head)) throw tooLate(record, store.nameOf(id), head)
  if (history.fullness < 1) return
  throw new TroupeError(
    'TOO_LARGE',
    `${store.nameOf(id)} takes no ${record.type}, because its history has reached ${STEPS_LIMIT} steps or 64 MiB: let it use \`run.continueAsNew\``,
  )
}

export function tooLate({ type, name: subject }: RecordKey, name: string, { state }: Head): TroupeError {
  const message = `${name} is ${hasEnded({ state }) ? state : 'ending'}, and takes no ${type} '${subject}' any more`
  return new TroupeError('CONFLICT', message, { details: { state } })
}

/** A full history takes no results, because thousands of children may still send theirs. */
function outcome(
  { parent, isDone, value, sentAt, source }: Extract<Command, { type: 'outcome' }>,
  draft: Draft,
  store: RunStore,
): boolean {
  const base = { call: parent.call, attempt: 0, sentAt: sentAt ?? draft.now }
  cancelIfLate(draft, store.values, base.sentAt)
  if (source !== undefined) draft.add({ type: 'took', call: parent.call, id: source })
  if (draft.history.fullness < 1)
    return draft.add(isDone ? { ...base, type: 'done', value } : { ...base, type: 'failed', error: value })
  const error = new TroupeError('TOO_LARGE', 'the child has ended, but the history of its parent is full')
  return draft.add({ ...base, type: 'failed', error: store.values.encodeError(error) })
}

function permit({ id, name }: Ticket, draft: Draft, store: RunStore): boolean {
  const asked = draft.history.tickets.get(name)
  if (asked === undefined || (store.values.decode(asked.ticket) as Ticket).id !== id) return false
  draft.add({ type: 'permit', call: name, id: asked.id })
  return true
}

function order({ type, number, by }: Order, head: Head, draft: Draft, store: RunStore): boolean {
  if (by !== undefined && by !== head.parent?.nonce) return false
  if (type === 'cancel') {
    // The next owner of the shard would not look at a stuck run.
    if (!hasEnded(head) && draft.add({ type, error: NO_BYTES }) && head.state === 'stuck')
      draft.change({ state: 'waiting' })
    return draft.has({ type })
  }
  if (type === 'kill') {
    const value = store.values.encodeError(cancelledError(store.nameOf(draft.id), 'killed'))
    if (!hasEnded(head)) finish(draft, { state: 'killed', value }, store.values)
    return head.state === 'killed' || !hasEnded(head)
  }
  if ((head.state === 'paused' || head.state === 'stuck') && draft.add({ type, id: number }))
    draft.change({ state: 'waiting' })
  return draft.has({ type, id: number })
}
