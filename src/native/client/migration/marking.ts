/** Gives a mark to all shards, and waits until nothing that it bars is under way. */

import { badArgument, checkInteger } from '../../../base/argument.ts'
import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, PauseOptions } from '../../../contract/contract.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import {
  isSubject,
  MARK_LIMITS,
  type Marking,
  MIGRATION_COMMAND,
  MIGRATION_QUERY,
  writeMarking,
} from '../../format/command/migration.ts'
import { encodePause } from '../../format/command/queue.ts'
import { commandVerb, encodeValue, idempotentVerb } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import type { MigrationShards } from './shards.ts'

const POLL_MS: Millis = 10
const STATES: readonly string[] = ['open', 'filling', 'frozen', 'moved']

const MARK = idempotentVerb(MIGRATION_COMMAND.mark, encodeValue, (bytes): void => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status === 'fenced') throw overtaken()
  if (status === 'full')
    throw new TroupeError('TOO_LARGE', 'the cluster has migrated too many single queues and topics')
  if (status !== 'ok') throw refusal(status, revision)
})

const PAUSE = commandVerb(MIGRATION_COMMAND.pause)

/** The answer to the query `progress`. */
interface Progress {
  readonly revision: number
  readonly emitted: number
  readonly pending: number
  readonly lanes: number
}

/** The first shard decides between two runs, and keeps the note. */
export async function markAll(shards: MigrationShards, marking: Marking, options: CallOptions): Promise<void> {
  checkMarking(marking)
  const { subjects, mark } = marking
  const [first = 0, ...others] = await shards.router.whenReady(options)
  const isEngine = subjects.includes('engine')
  // Later range shards get the mark with their keys. The first one has nobody to get it from, so it must exist now.
  if (isEngine) await shards.ranged.whenReady(options)
  const markIn = (shard: number, given: Marking): Promise<void> =>
    shards.router.ask(MARK, shard, options, (writer) => writeMarking(writer, given))
  await markIn(first, marking)
  const brief = { ...mark, note: '' }
  const inRanges = (): Promise<void> =>
    shards.inRangeShards(options, (shard) => markIn(shard, { subjects: ['engine'], mark: brief }))
  await allEnded([
    ...others.map((shard) => markIn(shard, { subjects, mark: brief })),
    ...(isEngine ? [inRanges()] : []),
  ])
  if (mark.state !== 'open') await drain(shards, isEngine, options)
}

export async function pauseAll(
  shards: MigrationShards,
  queue: string,
  isPaused: boolean,
  options: PauseOptions,
): Promise<void> {
  const { router } = shards
  const hashed = await router.whenReady(options)
  const pauseIn = (shard: number): Promise<unknown> =>
    router.ask(PAUSE, shard, options, (writer) => {
      writer.text(options.subject)
      writer.u53(options.step)
      encodePause(writer, queue, isPaused)
    })
  await allEnded(hashed.map(pauseIn)).catch((error: unknown) => {
    throw isTroupeError(error, 'FENCED') ? overtaken() : error
  })
}

/**
 * Waits for the intents, and for the commands in the outboxes. Such a command can cause another one in a shard that has
 * answered already. So the whole engine is at rest only if two rounds find nothing, and nothing was emitted in between.
 */
async function drain(shards: MigrationShards, isEngine: boolean, options: CallOptions): Promise<void> {
  const { router } = shards
  const { timeout = DEFAULT_TIMEOUT_MS, signal } = options
  const deadline = router.clock.now() + timeout
  const asked = isEngine ? shards.all : router.shards
  const round = (earlier: readonly Progress[] = []): Promise<readonly Progress[]> =>
    Promise.all(asked.map((shard, at) => askProgress(shards, shard, options, earlier[at]?.emitted)))
  const isIdle = ({ pending }: Progress): boolean => pending === 0
  for (let before = await round(); ;) {
    const earlier = before
    const now = await round(earlier)
    const isUnchanged = earlier.every(isIdle) && now.every(({ emitted }, at) => emitted === earlier[at]?.emitted)
    if (now.every(isIdle) && (isUnchanged || !isEngine)) return
    if (router.clock.now() >= deadline) {
      const message = `transactions or messages were still on their way between shards after ${timeout} ms`
      throw new TroupeError('TIMEOUT', `${message}: see \`troupe status\`, and try again`)
    }
    if (isEngine) before = now
    await pause(router, POLL_MS, signal)
  }
}

export async function askProgress(
  shards: MigrationShards,
  shard: number,
  options: CallOptions,
  through: number = Number.MAX_SAFE_INTEGER,
): Promise<Progress> {
  const answer = await shards.ask(MIGRATION_QUERY.progress, shard, options, (writer) => writer.u53(through))
  const reader = new ByteReader(answer, 1)
  const [revision, emitted, pending] = [reader.u53(), reader.u53(), reader.u32()]
  return { revision, emitted, pending, lanes: reader.u32() }
}

function checkMarking({ subjects, mark }: Marking): void {
  const fits = (text: string, bytes: number): boolean => new TextEncoder().encode(text).length <= bytes
  checkInteger('the number of subjects', subjects.length, 0, MARK_LIMITS.subjects)
  checkInteger('the step of a mark', mark.step, 1, Number.MAX_SAFE_INTEGER)
  if (!STATES.includes(mark.state)) throw badArgument('the state of a mark', `one of ${STATES.join(', ')}`, mark.state)
  if (!fits(mark.other, MARK_LIMITS.otherBytes))
    throw badArgument('`other` of a mark', `a text of at most ${MARK_LIMITS.otherBytes} bytes`, mark.other)
  if (!fits(mark.note, MARK_LIMITS.noteBytes))
    throw badArgument('`note` of a mark', `a text of at most ${MARK_LIMITS.noteBytes} bytes`, mark.note)
  for (const subject of subjects) {
    if (!isSubject(subject) || !fits(subject.slice('queue '.length), KEY_LIMIT_BYTES))
      throw badArgument('the subject of a mark', "'engine', 'queue NAME' or 'topic NAME'", subject)
    if (mark.state === 'filling' && subject !== 'engine')
      throw badArgument('a subject that is filling', "'engine'", subject)
  }
}

export function overtaken(): TroupeError {
  return new TroupeError('FENCED', 'another run has taken this migration over, or has ended it: let that one finish')
}
