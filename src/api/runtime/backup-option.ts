/** Reads the option `backup`: a folder or an S3 address, with parameters as in a URL. */

import { badArgument, checkChoice, invalidArgument, unknownName } from '../../base/argument.ts'
import { millisOf } from '../../base/duration.ts'
import type { Millis } from '../../base/time.ts'

export interface BackupSettings {
  /** A folder, or `s3://BUCKET/PREFIX`. */
  readonly target: string
  readonly everyMs: Millis
  /** How many backups stay; undefined if the option does not say. */
  readonly keep: number | undefined
  /** Whether a new cluster restores the newest backup. */
  readonly restores: boolean
  /** Whether the cluster only restores from the target, and never owns it or writes to it. */
  readonly isCopy: boolean
  /** The file with the identities of `age`. */
  readonly key: string | undefined
  readonly recipients: readonly string[]
  readonly endpoint: string | undefined
  readonly region: string | undefined
  /** Whether the name of the bucket is in the path or in the host name. */
  readonly addressing: 'path' | 'virtual' | undefined
  /** The prefix of the variables with the login, in the place of `AWS`. */
  readonly credentials: string | undefined
  /** The memory limit of the node, which adds it when it starts. */
  readonly memoryBytes?: number
}

const OF_BUCKETS = ['endpoint', 'region', 'addressing', 'credentials']
const PARAMETERS = ['every', 'retention', 'maxBackups', 'restore', 'key', 'recipient', ...OF_BUCKETS]
const [SHORTEST_MS, LONGEST_MS] = [1000, 30 * 86_400_000]
const MOST_KEPT = 10_000
const DIGITS = /^\d+$/
const LONGEST_TEXT = 16_384
const FORM = "a folder or an S3 address, such as '/backups?every=1h&retention=7d' or 's3://bucket/prefix'"

/** Whether a target is in S3. Otherwise it is a folder. */
export function isBucket(target: string): boolean {
  return target.startsWith('s3://')
}

export function parseBackup(raw: unknown, name: string): BackupSettings {
  if (typeof raw !== 'string') throw badArgument(name, FORM, raw)
  if (raw.length > LONGEST_TEXT) throw badArgument(`the length of ${name}`, `at most ${LONGEST_TEXT}`, raw.length)
  const [place = '', ...rest] = raw.trim().split('?')
  const query = new URLSearchParams(rest.join('?'))
  refuseSecrets([place, ...[...query].flat()], name)
  const target = targetOf(place, name)
  checkNames(query, target, name)
  const part = (parameter: string): string => `\`${parameter}\` in ${name}`
  const { every = '1h', restore = 'manual', key } = Object.fromEntries(query)
  const recipients = query.getAll('recipient')
  const everyMs = millisOf(every)
  if (!(everyMs >= SHORTEST_MS && everyMs <= LONGEST_MS))
    throw badArgument(part('every'), "a duration from '1s' to '30d', such as '15m'", every)
  checkChoice(part('restore'), restore, ['automatic', 'copy', 'manual'])
  const [restores, isCopy] = [restore !== 'manual', restore === 'copy']
  if (restores && recipients.length > 0 && key === undefined)
    throw invalidArgument(`${part(`restore=${restore}`)} cannot open encrypted backups without a key: add \`key=FILE\``)
  return {
    target,
    everyMs,
    keep: countOf(query, everyMs, part),
    restores,
    isCopy,
    key,
    recipients,
    ...serverOf(query, part),
  }
}

function serverOf(
  query: URLSearchParams,
  part: (parameter: string) => string,
): Pick<BackupSettings, 'endpoint' | 'region' | 'addressing' | 'credentials'> {
  const { endpoint, region, addressing, credentials } = Object.fromEntries(query)
  if (endpoint !== undefined && !(/^https?:\/\//.test(endpoint) && URL.canParse(endpoint)))
    throw badArgument(part('endpoint'), "a URL such as 'https://s3.example.org'", endpoint)
  if (region !== undefined && /[^\w-]/.test(region))
    throw badArgument(part('region'), "a name such as 'eu-west-1'", region)
  if (addressing !== undefined && addressing !== 'path' && addressing !== 'virtual')
    throw badArgument(part('addressing'), "'path' or 'virtual'", addressing)
  // The error leaves out the value, which may be a key. The keys of S3 servers have 20 characters or more.
  if (credentials !== undefined && !/^[A-Z][A-Z\d_]{0,18}$/.test(credentials))
    throw invalidArgument(
      `${part('credentials')} must be a prefix of variables, with at most 19 capital letters, digits and '_': ` +
        'write `credentials=BACKUP`, and set BACKUP_ACCESS_KEY_ID and BACKUP_SECRET_ACCESS_KEY',
    )
  return { endpoint, region, addressing, credentials }
}

/** These errors do not show the value, because errors are logged. */
export function refuseSecrets(texts: readonly string[], name: string): void {
  if (texts.some((text) => /AGE-SECRET-KEY-(PQ-)?1/i.test(text)))
    throw invalidArgument(`${name} must not contain a secret key: put it into a file, and name that with \`key=FILE\``)
  if (texts.some((text) => /:\/\/[^/:]*(:.*)?@/.test(text)))
    throw invalidArgument(`${name} must not contain a login: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`)
}

function targetOf(place: string, name: string): string {
  if (/[&,; ](every|keep|retention|maxBackups|restore|key|recipient)=/.test(place))
    throw badArgument(name, FORM, place, { remedy: "put '?' before the first parameter, and '&' before the others" })
  if (/^s3:\/\/[\w.-]{3,255}(\/|$)/.test(place)) return place.replace(/\/+$/, '')
  // A single letter before the colon is a drive of Windows.
  if (place === '' || /^\w{2,}:|\p{Cc}/u.test(place)) throw badArgument(name, FORM, place)
  return place
}

function checkNames(query: URLSearchParams, target: string, name: string): void {
  for (const [parameter, value] of query) {
    if (!PARAMETERS.includes(parameter))
      throw invalidArgument(unknownName(`${name} has no parameter`, parameter, PARAMETERS))
    if (value === '') throw invalidArgument(`\`${parameter}\` in ${name} is empty: give it a value, or leave it out`)
    if (parameter !== 'recipient' && query.getAll(parameter).length > 1)
      throw invalidArgument(`${name} has \`${parameter}\` twice: remove one`)
    if (!isBucket(target) && OF_BUCKETS.includes(parameter))
      throw invalidArgument(`\`${parameter}\` in ${name} is only for S3: begin with 's3://', or leave it out`)
  }
}

/** Turns a duration into a number of backups, so that no clock decides which of them are deleted. */
function countOf(query: URLSearchParams, everyMs: Millis, part: (parameter: string) => string): number | undefined {
  const { retention, maxBackups } = Object.fromEntries(query)
  if (
    maxBackups !== undefined &&
    !(DIGITS.test(maxBackups) && Number(maxBackups) >= 1 && Number(maxBackups) <= MOST_KEPT)
  )
    throw badArgument(part('maxBackups'), `an integer from 1 to ${MOST_KEPT}`, maxBackups)
  if (retention === undefined) return maxBackups === undefined ? undefined : Number(maxBackups)
  const count = Math.min(Math.ceil(millisOf(retention) / everyMs), Number(maxBackups ?? Number.POSITIVE_INFINITY))
  if (count >= 1 && count <= MOST_KEPT) return count
  const remedy = count > MOST_KEPT ? `, not ${count}: shorten it, or raise \`every\`` : ", such as '7d'"
  throw badArgument(part('retention'), `a duration that covers 1 to ${MOST_KEPT} backups${remedy}`, retention)
}
