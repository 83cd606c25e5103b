/** Checks that a server has the settings that the driver's promises need. */

import { TroupeError } from '../../base/error.ts'
import type { Database, Statement } from './database.ts'

const LEAST_VERSION = 13

interface Setting {
  readonly name: string
  readonly isRight: (value: string) => boolean
  readonly why: string
  /** The statement that corrects the setting. */
  readonly remedy: string
}

const SETTINGS: readonly Setting[] = [
  {
    name: 'fsync',
    isRight: (value) => value === 'on',
    why: 'a crash of the machine would lose or damage acknowledged writes',
    remedy: 'ALTER SYSTEM SET fsync = on, and reload the server',
  },
  {
    name: 'synchronous_commit',
    isRight: (value) => value !== 'off',
    why: 'a crash of the server would lose acknowledged writes',
    remedy: 'ALTER ROLE … SET synchronous_commit = on',
  },
  {
    name: 'default_transaction_isolation',
    isRight: (value) => value === 'read committed',
    why: 'the driver locks rows and then reads them',
    remedy: "ALTER ROLE … SET default_transaction_isolation = 'read committed'",
  },
  {
    name: 'server_encoding',
    isRight: (value) => value === 'UTF8',
    why: 'headers can contain any character',
    remedy: "CREATE DATABASE … ENCODING 'UTF8' TEMPLATE template0",
  },
]

const ASK: Statement = {
  text: `SELECT current_setting(name) AS value FROM unnest($1::text[]) name`,
  isWrite: false,
}

/** Rejects with `UNSUPPORTED` if the server is too old or has a wrong setting. */
export async function checkSettings(database: Database, signal: AbortSignal): Promise<void> {
  const names = ['server_version_num', ...SETTINGS.map(({ name }) => name)]
  const rows = await database.run<{ value: string }>(ASK, [names], signal)
  const [version = '0', ...values] = rows.map(({ value }) => value)
  const release = Math.floor(Number(version) / 10_000)
  if (release < LEAST_VERSION) {
    throw new TroupeError(
      'UNSUPPORTED',
      `this is PostgreSQL ${release}, and the driver needs ${LEAST_VERSION} or later: upgrade it`,
    )
  }
  for (const [at, { name, isRight, why, remedy }] of SETTINGS.entries()) {
    const value = values[at] ?? ''
    if (isRight(value)) continue
    throw new TroupeError(
      'UNSUPPORTED',
      `PostgreSQL ${release} has \`${name}\` = '${value}', so ${why}: run ${remedy}, then connect again`,
      { details: { setting: name, value } },
    )
  }
}

/** Rejects unless the server answers and accepts writes. */
export async function checkWritable(database: Database, signal: AbortSignal): Promise<void> {
  const [row] = await database.run<{ value: string }>(ASK, [['transaction_read_only']], signal)
  if (row?.value !== 'on') return
  throw new TroupeError('NO_QUORUM', 'PostgreSQL is read-only: check that the address leads to the primary')
}
