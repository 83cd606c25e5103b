import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Outcome } from '../../../format/command/command.ts'

/** How a command is executed (see `Table`): `run` checks and executes, `check` only checks, `apply` only executes. */
export interface Execution {
  readonly mode: 'run' | 'check' | 'apply'
  readonly time: LeaderMicros
  readonly outcome: Outcome
}

/** A command for a queue, with its circumstances. One object is reused for every command. */
export interface CommandExecution extends Execution {
  mode: Execution['mode']
  time: LeaderMicros
  outcome: Outcome
  end: number
  /** The shard that emitted the command, if it came from an outbox. */
  source: number
  /** Whether the queue exists, or the shard may create one more. */
  hasRoom: boolean
}
