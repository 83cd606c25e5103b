import type { QueueRules } from '../../../contract/model/rules.ts'

/**
 * Bodies of commands. `queue` is a name with its placement (text), and times are microseconds (u53). "Number" is the
 * one in the reply. `level.ts` explains levels.
 * - `send` `[queue, key text, flags u8, priority u8, due u53, expires u53, deduplication text, mode u8, windowMs u53,
 *   headers blob, payload blob]`. A `due` of 0 is now, and an `expires` of 0 never. Flags: bit 0, `due` is relative to
 *   the batch's time; bit 1, `expires` is; bit 2 (from level 3 on), the sender spreads the queue over all shards, and
 *   gets `elsewhere` if the queue is `single`. `priority` is 0 to 9, the highest first. Number: the message's id, or
 *   with `duplicate` that of the earlier message. `full` if there is no room.
 * - `acknowledge` `[queue, id u53]`. `absent` if the message is gone; as a part `fenced`, so that the transaction
 *   fails.
 * - `sendAll`: a `send` without a deduplication id, followed by `[headers blob, payload blob]` of further messages. They
 *   get consecutive ids. Number: the last one. `full` unless all fit, whatever the queue's `overflow`.
 * - `acknowledgeAll`: an `acknowledge`, followed by further ids. `fenced` if one message is gone. Both commands change all
 *   messages or none, cannot be parts, and exist from level 3 on.
 * - `retry` `[queue, id u53, delayMs u53, error blob]` counts an attempt and delivers again after the delay, for which
 *   the key waits. After the last attempt the message dies with the reason `'attempts'`.
 * - `postpone` `[queue, id u53, delayMs u53, error blob]`: like `retry`, without counting an attempt. From level 3 on.
 * - `reject` `[queue, id u53, reason text, error blob]`: the message dies at once.
 * - `release` `[queue, id u53]`: the message waits again, without a counted attempt.
 * - `lapse` `[queue, id u53, attempts u32]`, which leaders no longer send: a `retry` without delay, if
 *   the message has exactly this number of attempts, and otherwise `conflict` with their number.
 * - `configure` `[queue, settings]` (see {@link QueueRules}). Number (from level 2 on): a bit for each setting that
 *   has changed, in their order; 0 if the queue had no rules. `confirm` `[queue, settings]`: the same if the queue has
 *   no rules, otherwise nothing.
 * - `pause` `[queue, paused u8]`.
 * - `purge` `[queue, what u8, limit u32]` removes messages (0 waiting, 1 dead, 2 all), the oldest first. Number: how
 *   many.
 * - `move` `[queue, id u53, key text, due u53]` changes the due time (0: now) and the key (`''`: keeps it).
 * - `redrive` `[queue, limit u32, reason text]` (`''`: any) lets dead letters wait again, the oldest first, with 0
 *   attempts and without expiry. Number: how many. `revive` `[queue, id u53]`: the same for one.
 * - `remove` `[queue, id u53]` removes a message, waiting or dead. `progress` `[queue, id u53, blob]`.
 * - `forget` `[queue, id u53, died u53]` deletes a dead letter that died at this time. Otherwise `absent`, or `fenced`
 *   as a part, so that the transaction fails. From level 3 on.
 * - As parts of a transaction, settlements, `progress` and `result` are `fenced` if the message is gone; `move`,
 *   `remove`, `revive` and `lapse` are `absent`, and `send` may be `full`. Number of `retry` and `lapse`: the attempts.
 * - `sendFlow` `[queue, flow text, children u16, then as send]`: a message that is due once all its children have
 *   arrived. The children name it by `flow`. Number: its id; `duplicate` if the flow exists.
 * - `startFlow`: like `sendFlow`, but answers `conflict` with the id of what exists instead of `duplicate`, so that the
 *   children in its transaction are not sent either. From level 3 on. `flow` is the flow's name, then `\0` and a
 *   number, which tells its children from those of an earlier flow with the same name.
 * - `arrive` `[queue, flow text, child u16, result blob]`: the result of a child, which counts once. Number: how many
 *   are missing. `absent` if the flow is gone, also as a part.
 * - `childLost` `[queue, flow text, child u16, fatal u8, loss]`: a child has ended without being done; see
 *   `child-loss.ts`. If it is fatal, the flow dies. Otherwise it counts as arrived. Only machines emit it, from level 3
 *   on. Answers like `arrive`.
 * - `upload` `[queue, upload u53, offset u53, blob]`: a piece, up to 1 MiB, of a payload that is too large for one
 *   command. `upload` is a random number. Repeating it is harmless. `full` if there are too many uploads without a
 *   message. An upload is deleted after ten minutes unless a message refers to it. `discard` `[queue, upload u53]`
 *   deletes it at once, from level 3 on.
 * - `sendLarge` `[queue, upload u53, bytes u53, then as send]`: a message whose payload is the upload; its own is
 *   empty. It cannot `requeue`. `conflict` if a piece is missing.
 * - `queueDelete` `[queue, limit u32]` deletes up to `limit` messages, the oldest first, and with the last one the
 *   queue, its rules and all else about it. A later queue of that name is a new one. Number: how many messages.
 *   `absent` if there is no queue. It cannot be a part. From level 2 on, sending to a queue without rules is answered
 *   `unruled`.
 * - `result` `[queue, id u53, keepMs u53, blob]`, a part beside `acknowledge`: keeps a result that long for `inspect`,
 *   and announces it on {@link RESULT_MAP}.
 */
export const QUEUE_COMMAND = {
  send: 64,
  acknowledge: 65,
  retry: 66,
  reject: 67,
  release: 68,
  lapse: 69,
  configure: 70,
  pause: 71,
  purge: 72,
  move: 73,
  redrive: 74,
  remove: 75,
  progress: 76,
  result: 77,
  revive: 78,
  sendFlow: 79,
  arrive: 80,
  upload: 81,
  sendLarge: 82,
  queueDelete: 83,
  confirm: 84,
  startFlow: 85,
  discard: 86,
  postpone: 90,
  childLost: 91,
  forget: 92,
  sendAll: 93,
  acknowledgeAll: 94,
} as const

/** The most messages in a `sendAll` or an `acknowledgeAll`. */
export const BUNDLE_LIMIT = 1024

/**
 * Queries: `stats` `[queue]`, `peek` `[queue, what u8, after u53, limit u32]` (0 waiting, 1 delayed, 2 dead), `inspect`
 * `[queue, id u53]`, `settings` `[queue]`, `queues` `[after text, limit u32]`, `children` `[queue, id u53, from u16]`,
 * `piece` `[queue, upload u53, offset u53]`, `overview` `[after text, limit u32]`, `outcomes` `[queue, id u53, from
 * u16]`, `find` `[queue, deduplication text]`. Answers begin with `[status u8, 0 u53]`; `queue-encode.ts` has the rest.
 * That of `find` is `[status u8, id u53]`: the message that has the deduplication id, or the newest dead letter that had
 * it.
 */
export const QUEUE_QUERY = {
  stats: 64,
  peek: 65,
  inspect: 66,
  settings: 67,
  queues: 68,
  children: 69,
  piece: 70,
  overview: 71,
  outcomes: 72,
  find: 73,
} as const

/**
 * The treatment of a new message if an earlier one with the same deduplication id has an open window. Encoded as its
 * position. A window of 0 lasts as long as the earlier message waits, is delayed or is held. All modes answer
 * `duplicate`.
 * - `drop`: the new message is not sent, even if the earlier one is done and its window is still open. In the other
 *   modes it is then sent.
 * - `replace`: the new content takes the place of the earlier one, with its id and due time, but last in its key. A
 *   worker that has the earlier content can no longer settle the message, because the new content has a new number, its
 *   edition. (In log entries below level 3, the message gets a new id.)
 * - `debounce`: the same, but with the due time of the new message, and a new window.
 * - `requeue`: not sent now. The latest such message is sent once the earlier one is acknowledged or has died.
 */
export const DEDUPLICATION_MODES = ['drop', 'replace', 'debounce', 'requeue'] as const

/**
 * The reactions of a full queue to a new message. Each is encoded as its position in this list. The machine answers a
 * `'block'` message with `full`, and the driver sends it again.
 */
export const OVERFLOWS = ['reject', 'drop-oldest', 'block'] as const

/**
 * The reserved map on which the results of messages are announced, by {@link resultKey}. `inspect` returns their
 * values.
 */
export const RESULT_MAP = '~results'

export function resultKey(queue: string, id: number): string {
  return `${queue}\0${id}`
}

/** The reasons why a message became a dead letter, in the order of their codes. */
export const DEATHS = ['attempts', 'rejected', 'expired', 'overflow', 'validation'] as const

/**
 * The fields of {@link QueueRules}, in the order of their bits in the reply to `configure`.
 *
 * Format of the rules: `[version u8]`, then the fields in this order: numbers as u53 with 0 for Infinity; order,
 * overflow and single as u8; weights as `[count u16, (key text, weight u16) …]`. Version 2 has no `attemptMs`. Version
 * 3 has it, and needs log entries of level 3.
 */
export const QUEUE_SETTINGS: readonly (keyof QueueRules)[] = [
  'order',
  'maxAttempts',
  'leaseMs',
  'limit',
  'overflow',
  'concurrency',
  'keyConcurrency',
  'rate',
  'ratePeriodMs',
  'keyRate',
  'keyRatePeriodMs',
  'deadKeepMs',
  'single',
  'keyWeights',
  'attemptMs',
]

/** The maximum number of keys with weights, and the highest weight. */
export const KEY_WEIGHTS_LIMIT = 1000
export const KEY_WEIGHT_LIMIT = 1000

/** The number in the answer `absent` to `inspect` if the message was removed before it was done. */
export const WAS_REMOVED = 1
