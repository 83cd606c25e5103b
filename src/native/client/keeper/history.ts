/** The names of the backups in a target. They tell their order and their clusters, so a target needs no index. */

import { dateAt, parseTime } from '../../../base/calendar/date.ts'
import { TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { Archive, StoredFile } from './ports.ts'

export interface BackupName {
  /** A newer backup has a higher number, whatever the clocks say. */
  readonly number: number
  readonly savedAt: WallMillis
  /** The identity of the cluster that made the backup. */
  readonly cluster: number
  /** Whether another cluster wrote to the same target. */
  readonly isContested: boolean
}

export type StoredBackup = BackupName & StoredFile

const NAME = /^(\d{8,15})-(\d{8}T\d{6}Z)-([\da-f]{8})(-contested)?\.backup(?:\.age)?$/

export function nameOf({ number, savedAt, cluster, isContested }: BackupName): string {
  const time = dateAt(savedAt)
    .toISOString()
    .replaceAll(/[-:]|\.\d+/g, '')
  const parts = [String(number).padStart(8, '0'), time, cluster.toString(16).padStart(8, '0')]
  return `${parts.join('-')}${isContested ? '-contested' : ''}.backup`
}

/** Undefined for a file that no cluster has made by itself. */
export function readName(name: string): BackupName | undefined {
  const [, number, time = '', cluster = '', contested] = NAME.exec(name) ?? []
  if (number === undefined) return undefined
  const savedAt = parseTime(time.replace(/(....)(..)(..T..)(..)/, '$1-$2-$3:$4:')) ?? 0
  return {
    number: Number(number),
    savedAt,
    cluster: Number.parseInt(cluster, 16),
    isContested: contested !== undefined,
  }
}

/** Lists the backups, the newest first. */
export async function historyOf(archive: Archive): Promise<readonly StoredBackup[]> {
  const backups = (await archive.list()).flatMap((file) => {
    const facts = readName(file.name)
    return facts === undefined ? [] : [{ ...file, ...facts }]
  })
  return backups.sort((one, other) => other.number - one.number)
}

/** Throws if two clusters wrote the newest backups, because only a person knows which of them has the real data. */
export function refuseContested([newest, second]: readonly StoredBackup[], target: string): void {
  if (newest === undefined) return
  if (!newest.isContested && (second?.number !== newest.number || second.cluster === newest.cluster)) return
  throw new TroupeError(
    'CONFLICT',
    `two clusters have written to ${target}, so ${newest.name} may be from the wrong one: give the name of the right backup to \`troupe restore\``,
  )
}
