/** A program that is connected to this node by a stream, and has joined other programs. */

import { Pace } from '../../../../base/pace.ts'
import type { ProgramFacts } from '../../../format/wire/program.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Source, Stream } from '../stream/source.ts'

export class LocalProgram implements Stream {
  /** The number by which the other programs of this node, and other nodes, know the program. */
  readonly number: number
  readonly facts: ProgramFacts
  readonly source: Source
  readonly id: number
  /** How many checks have passed since the program last sent something. */
  silentChecks = 0
  /** Distinguishes single requests of the program from bursts. */
  readonly pace: Pace = new Pace()
  /** Called when the program has left, or its connection is lost. */
  readonly close: () => void

  constructor(
    number: number,
    facts: ProgramFacts,
    { source, id }: Pick<LocalProgram, 'source' | 'id'>,
    left: (program: LocalProgram) => void,
  ) {
    this.number = number
    this.facts = facts
    this.source = source
    this.id = id
    this.close = () => left(this)
  }

  /** Does nothing, because messages are limited between the programs, and not by this stream's credit. */
  credit(): void {}

  resume(): void {}

  vouch(): void {
    this.silentChecks = 0
  }

  tell(item: Uint8Array): void {
    this.source.reply(this.id, REPLY.event, item)
  }
}
