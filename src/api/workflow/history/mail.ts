/** The commands for runs. Each takes effect once however often it arrives, by a call or as a message. */

import type { Millis, WallMillis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { Effect, OutgoingMessage } from '../../../contract/contract.ts'
import { outgoingMessage } from '../../message/outgoing.ts'
import { defineQueue, type QueueDefinition } from '../../message/queue.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import type { Head, Parent } from './head.ts'
import type { LabelChange } from './labels.ts'

/** All data of workflows has this placement, so that a run, its lock and its messages share a shard. */
export const PLACEMENT = 'troupe/workflow'

/** A message or a record that is older than this has waited for a program. */
export const DELAYED_MS: Millis = 1000
const DAY_MS: Millis = 86_400_000

export interface SentSignal {
  readonly name: string
  readonly value: Uint8Array
  /** A random number, or the hash of the sender's deduplication id. */
  readonly number: number
}

/** The request of a run for a place within some limits. */
export interface Ticket {
  /** The id of the run. */
  readonly run: string
  /** Tells the ticket from all others. */
  readonly id: string
  /** The name of the ticket in the run's history. */
  readonly name: string
  /** The limits, in the order in which the ticket passes them. */
  readonly gates: readonly string[]
  /** The `key` of the run, in the ticket of a step. */
  readonly key?: string
  /** The priority of the run, unless it is 0. */
  readonly priority?: number
}

export interface Order {
  readonly type: 'cancel' | 'kill' | 'resume'
  /** Recognises a repeat of this order. */
  readonly number: number
  /** The nonce of the parent that gives the order. */
  readonly by?: number
}

/** `isUnchecked` says that the sender does not know the schemas. `sentAt` is the time of the command's message. */
export type Command =
  | {
      readonly type: 'start'
      readonly input: Uint8Array
      readonly signal?: SentSignal | undefined
      readonly parent?: Parent | undefined
      readonly trace?: string | undefined
      /** The least time for which the finished run is kept. */
      readonly keep?: Millis
      /** The nonce of the run, if it follows from the call that starts it. */
      readonly nonce?: number
      /** See `Head.givenHash`. */
      readonly givenHash?: number | undefined
      readonly priority?: number | undefined
      readonly labels?: readonly LabelChange[] | undefined
      /** The names of the labels that come from the parent, joined by `=`. */
      readonly inherited?: string
      /** Whether a fork asks for a child of its origin, whose input may differ. */
      readonly isAdopted?: boolean
      /** Set if the run has ended, and `parent` waits for its result. The command then has no input. */
      readonly isReport?: boolean
      readonly isUnchecked?: boolean
    }
  /** `parent` is the call of another run that has sent the signal. */
  | {
      readonly type: 'signal'
      readonly signal: SentSignal
      readonly parent?: Parent
      readonly sentAt?: WallMillis
      readonly isUnchecked?: boolean
    }
  | Order
  | {
      readonly type: 'outcome'
      readonly parent: Parent
      readonly isDone: boolean
      /** Stands for the signals and updates from which the end follows. */
      readonly source?: number | undefined
      readonly sentAt?: WallMillis
      readonly value: Uint8Array
      /** If true, a worker may deliver this outcome early, in a batch. It is small, and depends on no other message. */
      readonly mayJoin?: boolean
    }
  | { readonly type: 'permit'; readonly ticket: Ticket }
  /** With `alarm: 0`, another program has changed the run. `fork` names pages that are left over unless the run has them. */
  | {
      readonly type: 'wake'
      readonly alarm: WallMillis
      readonly fork?: Pick<Head, 'nonce' | 'pages'>
      /** Whether that change is a kill or a cancellation. */
      readonly isUrgent?: boolean
    }

export type Start = Extract<Command, { type: 'start' }>
export type Outcome = Extract<Command, { type: 'outcome' }>

/** No run has this alarm, so the command does nothing. It carries messages that are no commands. */
export const NO_COMMAND = { type: 'wake', alarm: 1 } as const

export type GateMail =
  | { readonly type: 'enter'; readonly ticket: Ticket }
  | { readonly type: 'leave'; readonly ticket: string }
  | { readonly type: 'tick' }

/** Says what a `leave` says, but under a key of its own. So it overtakes the tickets that wait to enter the gate. */
export type Freed = typeof NO_COMMAND & { readonly freed: string; readonly gate: string }

/** The key of a message is the id of its run, or the name of its gate. */
export type Mail =
  | Command
  | GateMail
  | Freed
  | { readonly type: 'expire'; readonly nonce: number; readonly pages: number; readonly ttl: Millis }

export interface Letter {
  readonly workflow: string
  readonly key: string
  readonly mail: Mail
  readonly delay?: Millis
}

/** The queue of a workflow's messages. It loses none, and keeps the order of each run's messages that are due. */
export function mailOf(workflow: string): QueueDefinition<Mail> {
  return defineQueue<Mail>(`troupe/workflow/mail/${workflow}`, {
    placement: PLACEMENT,
    maxAttempts: Number.POSITIVE_INFINITY,
    limit: Number.POSITIVE_INFINITY,
    retry: (_error, attempt) => Math.min(5000, 100 * attempt),
  })
}

/**
 * The delay of the message that wakes a run. A message for a distant time comes earlier and is sent again, so that it
 * does not outlast a run that ends meanwhile.
 */
export function alarmDelay({ alarm, keep }: Pick<Head, 'alarm' | 'keep'>, now: WallMillis): Millis {
  return Math.min(Math.ceil(alarm - now), Math.max(keep, DAY_MS))
}

/** Names a gate in the maps of all workflows. */
export function gateKey(workflow: string, gate: string): string {
  return `${workflow} ${gate}`
}

/** The letters that give a ticket's places back. Only a ticket that has passed its gates is urgent. */
export function leaving(workflow: string, { id, gates }: Ticket, hasPassed: boolean): Letter[] {
  return gates.flatMap((gate): Letter[] => {
    const leave = { workflow, key: gate, mail: { type: 'leave', ticket: id } } as const
    const freed = { workflow, key: gateKey(workflow, gate), mail: { ...NO_COMMAND, freed: id, gate } }
    return hasPassed ? [leave, freed] : [leave]
  })
}

/** Messages that end work come first, and those that a burst of starts brings for many keys come last. */
function priorityOf(key: string, mail: Mail): number {
  if (mail.type === 'start' || mail.type === 'expire') return 0
  if (mail.type === 'enter') return key.includes(' ') ? 0 : 2
  if (mail.type !== 'wake') return mail.type === 'signal' ? 1 : 2
  if ('freed' in mail || mail.isUrgent === true) return 2
  return mail.alarm === 0 ? 0 : 1
}

/** Sends a letter together with the acknowledgement of a message. */
export function emit(context: Pick<HandlerContext, 'emit'>, { workflow, key, mail, delay = 0 }: Letter): void {
  context.emit(mailOf(workflow), mail, { key, delay, priority: priorityOf(key, mail) })
}

/** Turns letters into effects. */
export class Post {
  readonly #codec: ValueCodec
  readonly #queues = new Map<string, QueueDefinition<Mail>>()

  constructor(codec: ValueCodec) {
    this.#codec = codec
  }

  effectOf({ workflow, key, mail, delay = 0 }: Letter, isLoose = true): Extract<Effect, { type: 'send' }> {
    const queue = this.#queues.get(workflow) ?? mailOf(workflow)
    this.#queues.set(workflow, queue)
    const options = { key, delay, priority: priorityOf(key, mail) }
    // The queue has no schema, so the message is no promise.
    const message = outgoingMessage(queue, mail, options, this.#codec) as OutgoingMessage
    // A run or a gate sends all its letters from one shard, and those of different senders need no order.
    return { type: 'send', queue: { name: queue.name, rules: queue.rules }, message, isLoose }
  }
}
