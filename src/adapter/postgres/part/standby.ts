/**
 * Keeps the driver from answering with data that the synchronous standby lacks. PostgreSQL shows a commit without the
 * standby's confirmation if the wait for it was cancelled, and after a restart. A failover would take such a commit back.
 */

import type { Statement } from '../connection/database.ts'
import { ROUND_MS } from '../connection/poll.ts'
import type { PostgresParts } from './parts.ts'

const HAS_STANDBY: Statement = {
  text: `SELECT current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery() AS "isThere"`,
  isWrite: false,
}

/** Lets the database confirm its statements as soon as the server has a synchronous standby, now or later. */
export async function followStandby({ database, poll }: PostgresParts, signal: AbortSignal): Promise<void> {
  const { closing } = database.calls
  const [row] = await database.run<{ isThere: boolean }>(HAS_STANDBY, [], signal)
  if (row?.isThere === true) return database.confirmFromNowOn()
  const found = (isThere: boolean): void => {
    if (!isThere) return
    database.confirmFromNowOn()
    stop()
  }
  const failed = (): void =>
    void database.attempt<{ isThere: boolean }>(HAS_STANDBY, [], closing).then(
      ([later]) => found(later?.isThere === true),
      () => {},
    )
  const stop = poll.add({
    everyMs: () => ROUND_MS,
    inquire: () => ({ questions: [{ kind: 'standby' }], answered: ([answer]) => found(answer === 0), failed }),
  })
}
