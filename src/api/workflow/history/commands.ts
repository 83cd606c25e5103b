/** Carries out commands on the log of a run: in the program that executes it, or in any other while there is none. */

import { TroupeError } from '../../../base/error.ts'
import { STEPS_LIMIT } from '../definition/limits.ts'
import { cancelledError, finish, newHead } from './changes.ts'
import type { Draft } from './draft.ts'
import { type Head, hasEnded } from './head.ts'
import type { Command, Order, SentSignal, Ticket } from './mail.ts'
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
  return { plan, reads, isAlone: command.type === 'kill' }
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
      return signal(command.signal, draft, store)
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

function start(command: Extract<Command, { type: 'start' }>, draft: Draft, store: RunStore): boolean {
  const { input, parent, trace = '', keep = 0 } = command
  const { head } = draft
  const inputHash = fingerprintOf(input)
  if (head === undefined) {
    draft.begin(Object.assign(newHead(draft.now, store.parts.random), { inputHash, parent, trace, keep }))
    draft.add({ type: 'start', value: input })
  } else if (command.signal === undefined) {
    const isOfOtherParent =
      parent !== undefined && (head.parent?.nonce !== parent.nonce || head.parent.call !== parent.call)
    const first = draft.history.records[0] ?? draft.records[0]
    const isRepeat =
      head.inputHash === inputHash ||
      (first !== undefined && head.inputHash === fingerprintOf(first.value) && store.values.isSame(first.value, input))
    if (isOfOtherParent || !isRepeat)
      throw new TroupeError(
        'CONFLICT',
        `${store.nameOf(draft.id)} exists with another ${isOfOtherParent ? 'parent' : 'input'}: choose another id`,
        { details: { state: head.state } },
      )
  }
  return command.signal === undefined || signal(command.signal, draft, store)
}

function signal({ name, value, number }: SentSignal, draft: Draft, store: RunStore): boolean {
  const record = { type: 'signal', subject: name, number, value } as const
  const { head, history, id } = draft
  if (head === undefined || draft.has(record)) return true
  if (hasEnded(head))
    throw new TroupeError('CONFLICT', `${store.nameOf(id)} is ${head.state}, and takes no signal '${name}' any more`, {
      details: { state: head.state },
    })
  if (history.fullness >= 1)
    throw new TroupeError(
      'TOO_LARGE',
      `${store.nameOf(id)} takes no signal, because its history has reached ${STEPS_LIMIT} steps or 64 MiB: let it use \`run.continueAsNew\``,
    )
  return draft.add(record)
}

/** A full history takes no results, because thousands of children may still send theirs. */
function outcome(
  { parent, isDone, value }: Extract<Command, { type: 'outcome' }>,
  draft: Draft,
  store: RunStore,
): boolean {
  const subject = parent.call
  if (draft.history.fullness < 1) return draft.add({ type: isDone ? 'done' : 'failed', subject, value })
  const error = new TroupeError('TOO_LARGE', 'the child has ended, but the history of its parent is full')
  return draft.add({ type: 'failed', subject, value: store.values.encodeError(error) })
}

function permit({ id, name }: Ticket, draft: Draft, store: RunStore): boolean {
  const asked = draft.history.tickets.get(name)
  if (asked === undefined || (store.values.decode(asked.value) as Ticket).id !== id) return false
  draft.add({ type: 'permit', subject: name, number: asked.number })
  return true
}

function order({ type, number, by }: Order, head: Head, draft: Draft, store: RunStore): boolean {
  if (by !== undefined && by !== head.parent?.nonce) return false
  if (type === 'cancel') {
    // The next owner of the shard would not look at a stuck run.
    if (!hasEnded(head) && draft.add({ type }) && head.state === 'stuck') draft.change({ state: 'waiting' })
    return draft.has({ type })
  }
  if (type === 'kill') {
    const value = store.values.encodeError(cancelledError(store.nameOf(draft.id), 'killed'))
    if (!hasEnded(head)) finish(draft, { state: 'killed', value }, store.values)
    return head.state === 'killed' || !hasEnded(head)
  }
  if ((head.state === 'paused' || head.state === 'stuck') && draft.add({ type, number }))
    draft.change({ state: 'waiting' })
  return draft.has({ type, number })
}
