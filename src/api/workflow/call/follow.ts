/** Tells a client the stream of a run, and then its end: see decision 161. */

import { type FailureRecord, failureRecord } from '../../message/failure-record.ts'
import { END, type Follower } from '../../message/follow.ts'
import type { RunState } from '../definition/handle.ts'
import { notFound } from '../history/commands.ts'
import { derived } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import type { Commander } from './commander.ts'
import { readStream } from './stream.ts'

/** The last item in the events of a run. */
export interface RunEnd<Result = unknown> {
  /** Tells the end from an entry of the stream. */
  readonly type: 'end'
  /** How the run has ended. */
  readonly state: RunState
  /** The result of a run that has completed. */
  readonly result?: Result
  /** The error of any other run. */
  readonly error?: FailureRecord
}

/** The position before the first entry of any stream. */
const START = 'start'

export async function followRun(commander: Commander, id: string, client: Follower): Promise<void> {
  const { signal } = client
  const { values, parts } = commander.store
  await sendEntries(commander, id, client)
  const { state, value } = await commander.awaitEnd(id, { signal })
  const whole = await LargeValues.resolve(value, parts, { signal })
  const outcome =
    state === 'completed' ? { result: values.decode(whole) } : { error: failureRecord(values.decodeError(whole)) }
  const end: RunEnd = { type: 'end', state, ...outcome }
  await client.send(end, END, () => shown(end))
}

/** A position names the stream, because a later run may have the same id, and then the next offset. */
async function sendEntries(commander: Commander, id: string, client: Follower): Promise<void> {
  const { signal } = client
  const streamOf = async (): Promise<string | undefined> => {
    const head = await commander.headOf(id, { signal })
    if (head === undefined) throw notFound(commander.store.nameOf(id))
    return head.stream && derived('events', head.stream.nonce).toString(36)
  }
  let stream = await streamOf()
  const [given, offset] = client.lastId.split(' ')
  const from = given === stream ? Number(offset) : 0
  if (from === 0 && given !== START) client.reset(given === '' ? 'new' : 'unknown', START)
  client.open()
  for await (const entry of readStream(commander, id, from, { signal })) {
    stream ??= await streamOf()
    await client.send(entry, `${stream} ${entry.offset + 1}`, () => shown(entry))
  }
}

/** The message and the stack of an error are not for browsers. */
function shown(item: { readonly error?: FailureRecord }): object {
  return { ...item, error: item.error && { name: item.error.name, code: item.error.code } }
}
