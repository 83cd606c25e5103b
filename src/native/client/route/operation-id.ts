/** Writes and reads the ids by which callers ask for unknown outcomes. Applications may store them. */

import type { SessionId } from '../../../base/identity.ts'

interface Write {
  readonly shard: number
  readonly session: SessionId
  readonly sequence: number
}

/** The form of an id: the number of the shard plus 1, as in requests; the session; the sequence. */
const PATTERN = /^(\d{1,10})\.(\d{1,16})\.(\d{1,16})$/

export function operationId({ shard, session, sequence }: Write): string {
  return `${shard + 1}.${session}.${sequence}`
}

/** Reads the id of an operation. Undefined for a text that is not such an id. */
export function readOperationId(text: string): Write | undefined {
  const [place = 0, session = 0, sequence = 0] = PATTERN.exec(text)?.slice(1).map(Number) ?? []
  const isValid = [place, session, sequence].every((number) => number > 0 && Number.isSafeInteger(number))
  return isValid ? { shard: place - 1, session: session as SessionId, sequence } : undefined
}
