/** Small pieces that the lists of messages and the page of a message share. */

import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import type { ChildItem, MessageItem } from '../../src/tool/server/schema/answer/queues.ts'
import { onSignOut } from '../api/token.ts'
import { type Action, ActionButton } from './action.tsx'
import { NameLink, State, type Tone } from './text.tsx'

export interface MessagePlace {
  readonly queue: string
  readonly id: string
}

/** A message with a later time than this one is a flow that waits for its children. */
export const LATEST_MS: number = 2 ** 43

/** Whether the user has asked for payloads and errors in lists of messages. The choice lasts until the page is reloaded. */
export const showsPayloads = signal(false)

onSignOut(() => (showsPayloads.value = false))

const STATES: Readonly<Record<ChildItem['state'] | 'gone', readonly [tone: Tone, text: string]>> = {
  waiting: ['quiet', 'waiting'],
  delayed: ['quiet', 'delayed'],
  leased: ['good', 'with a worker'],
  dead: ['bad', 'dead letter'],
  done: ['good', 'done'],
  removed: ['warning', 'removed'],
  gone: ['quiet', 'ended'],
  unknown: ['quiet', 'not finished'],
}

export const REASONS: Readonly<Record<string, string>> = {
  attempts: 'Attempts',
  rejected: 'Rejected',
  expired: 'Expired',
  overflow: 'Queue full',
  validation: 'Not valid',
}

export function MessageState({ state }: { readonly state: keyof typeof STATES }): VNode {
  const [tone, text] = STATES[state]
  return <State tone={tone}>{text}</State>
}

export function MessageLink({ queue, id }: MessagePlace): VNode {
  return (
    <NameLink page="message" query={{ queue, id }}>
      <span class="code">{id}</span>
    </NameLink>
  )
}

export function Key({ children }: { readonly children: string | undefined }): VNode {
  return children ? <span class="code">{children}</span> : <span class="none">–</span>
}

/** The width of a column that shows keys such as e-mail addresses in one line. */
export function keyWidth(items: readonly { readonly key: string }[]): number {
  return Math.min(280, Math.max(60, ...items.map(({ key }) => 12 + 7.3 * key.length)))
}

export function PayloadSwitch(): VNode {
  const isOpen = showsPayloads.value
  return (
    <button type="button" aria-pressed={isOpen} onClick={() => (showsPayloads.value = !isOpen)}>
      {isOpen ? 'Hide payloads and errors' : 'Show payloads and errors'}
    </button>
  )
}

export function RetryButton({ queue, id, isHidden = false }: MessagePlace & { readonly isHidden?: boolean }): VNode {
  const action: Action = {
    label: 'Retry',
    question: 'Deliver this message now?',
    facts: { Queue: queue, Message: id },
    selection: {
      noun: 'message',
      path: 'message',
      query: () => ({ queue, id }),
      read: ({ diedAt, dueAt }: MessageItem) => ({ total: 1, shown: `${diedAt ?? dueAt}` }),
      bounds: ({ shown }) => ({ shown }),
    },
    path: 'queue/retry',
    query: { queue, id },
    done: (changed) =>
      changed === 0 ? 'The message is gone, or has been delivered meanwhile.' : 'The message waits for a worker.',
  }
  return <ActionButton isHidden={isHidden} action={action} />
}
