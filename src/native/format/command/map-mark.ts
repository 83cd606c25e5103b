/** The commands and the query by which a conversion moves the keys of one map to another. They need level 4. */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { MapMark } from '../../../contract/contract.ts'
import { anonymousCommand } from './command.ts'

/**
 * - `mark` has `[map text, state u8, step u53]` for each map. It replaces the marks whose steps are not higher.
 * - `convey` has the body of a `put`, followed by `[step u53]`. It writes a key of a map that is `filling` at this step.
 *   Otherwise its status is `fenced`.
 * - `conveySince` is a `convey`, followed by `[date u53]`. The key's lifetime begins at this date. From level 5 on.
 * - `expectStep` `[map text, step u53]` fails its transaction with `fenced` unless the mark of the map has this step.
 *   From level 5 on.
 */
export const MARK_COMMAND = { conveySince: 47, mark: 48, convey: 49, expectStep: 62 } as const

/** A whole `get` query follows this kind. The shard answers it even if a mark bars the map. */
export const PEEK_QUERY = 48
/** The same from level 5 on. The answer ends with `[date u53]`: the time of the read by the shard's calendar. */
export const DATED_PEEK_QUERY = 47
export const DATE_BYTES = 8

/**
 * The numbers with which the status `unsupported` says that a mark bars a map. Older clients know this status, and read
 * it as a failure without an effect.
 */
export const BARRED: Readonly<Record<'converted' | 'filling', number>> = {
  converted: 2 ** 53 - 1,
  filling: 2 ** 53 - 2,
}

const STATES: readonly MapMark['state'][] = ['open', 'filling', 'frozen', 'converted']

export type NamedMapMark = readonly [map: string, mark: MapMark]

export function writeMark(writer: ByteWriter, [map, { state, step }]: NamedMapMark): void {
  writer.text(map)
  writer.u8(STATES.indexOf(state))
  writer.u53(step)
}

export function marksCommand(marks: readonly NamedMapMark[]): Uint8Array {
  return anonymousCommand(MARK_COMMAND.mark, (writer) => {
    for (const mark of marks) writeMark(writer, mark)
  })
}

export function readMarks(reader: ByteReader, end: number): readonly NamedMapMark[] {
  const marks: NamedMapMark[] = []
  while (reader.at < end) {
    const map = reader.text(KEY_LIMIT_BYTES)
    const state = STATES[reader.u8()]
    if (state === undefined) throw malformed('the mark of a map has an unknown state')
    marks.push([map, { state, step: reader.u53() }])
  }
  return marks
}
