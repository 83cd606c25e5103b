/** Recognises hosting platforms by their variables, and warns if one of them will delete the data directory. */

import { readFileSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { isBucket } from '../../api/runtime/backup-option.ts'
import type { Environment, Settings } from '../../api/runtime/options.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { processWide } from '../system/process-wide.ts'

interface Platform {
  readonly name: string
  /** Whether the variables are those of the platform, or of its emulator. */
  readonly matches: (environment: Environment) => unknown
  /** The mounts beside `/` that the platform deletes. Any other mount may be a volume. */
  readonly temporary?: readonly string[]
  readonly remedy: string
}

const DATABASE = 'keep the data in PostgreSQL'
const VOLUME = `put \`dataDir\` on a volume, or ${DATABASE}`
const CLUSTER = 'put `dataDir` on a volume, or run a cluster whose `backup` has `restore=automatic`'

/** The first match counts, because some platforms run on Lambda or Kubernetes, and pass their variables on. */
const PLATFORMS: readonly Platform[] = [
  { name: 'Vercel', matches: (all) => all.VERCEL_REGION, temporary: ['/tmp'], remedy: DATABASE },
  { name: 'AWS Lambda', matches: (all) => all.AWS_LAMBDA_FUNCTION_NAME, temporary: ['/tmp'], remedy: DATABASE },
  { name: 'Heroku', matches: (all) => all.DYNO, temporary: ['/app', '/tmp'], remedy: DATABASE },
  { name: 'Cloud Run', matches: (all) => all.K_SERVICE && !all.KUBERNETES_SERVICE_HOST, remedy: DATABASE },
  { name: 'Railway', matches: (all) => all.RAILWAY_REPLICA_ID, remedy: VOLUME },
  { name: 'Render', matches: (all) => all.RENDER_INSTANCE_ID, remedy: VOLUME },
  { name: 'Fly.io', matches: (all) => all.FLY_MACHINE_ID, remedy: CLUSTER },
  { name: 'Amazon ECS', matches: (all) => all.AWS_EXECUTION_ENV?.startsWith('AWS_ECS_'), remedy: CLUSTER },
  { name: 'Kubernetes', matches: (all) => all.KUBERNETES_SERVICE_HOST, remedy: CLUSTER },
]

/** The variables of the emulators of AWS SAM, the Serverless Framework, Netlify and Firebase. */
const EMULATORS = ['AWS_SAM_LOCAL', 'IS_OFFLINE', 'IS_LOCAL', 'NETLIFY_DEV', 'FUNCTIONS_EMULATOR']

type DataSettings = Pick<Settings, 'dataDir' | 'join' | 'backup'>

/** Logs `DATA_DIR_TEMPORARY`, at most once in a process. The data directory must exist. */
export function warnOfVanishingData(settings: DataSettings, log: Pick<Log, 'add'>): void {
  const state = processWide('vanishing-data', () => ({ hasWarned: false }))
  const message = state.hasWarned ? undefined : vanishingData(settings, process.env, readMounts)
  if (message === undefined) return
  state.hasWarned = true
  log.add({ level: 'warn', module: 'disk', code: 'DATA_DIR_TEMPORARY', message })
}

/**
 * Says why the data will vanish. Undefined if it is protected, or if that cannot be known.
 *
 * @param mounts returns the text of Linux's `/proc/self/mountinfo`
 */
export function vanishingData(
  { dataDir, join: peers, backup }: DataSettings,
  environment: Environment,
  mounts: () => string,
): string | undefined {
  const platform = PLATFORMS.find(({ matches }) => matches(environment))
  if (dataDir === undefined || platform === undefined || isEmulated(environment)) return
  const vanishes = (path: string): boolean => isTemporary(realPathOf(resolve(path)), mounts(), platform)
  if (!vanishes(dataDir)) return
  if (
    peers.length > 0 &&
    backup?.restores === true &&
    !backup.isCopy &&
    (isBucket(backup.target) || !vanishes(backup.target))
  )
    return
  return `${platform.name} deletes the data directory ${dataDir} when it replaces this instance: ${platform.remedy}. See docs/guide/operate/platforms.md`
}

function isEmulated(environment: Environment): boolean {
  // `vercel dev` names this region.
  return environment.VERCEL_REGION === 'dev1' || EMULATORS.some((variable) => environment[variable])
}

/** Whether a path is known to end with the instance. */
function isTemporary(path: string, mounts: string, { temporary = [] }: Platform): boolean {
  // A later mount hides an earlier one at the same place.
  const mount = mounts
    .split('\n')
    .map(parseMount)
    .filter(({ place }) => place === '/' || (place !== '' && `${path}/`.startsWith(`${place}/`)))
    .sort((one, other) => one.place.length - other.place.length)
    .at(-1)
  if (mount === undefined) return false
  const { place, source, type } = mount
  return place === '/' || temporary.includes(place) || type === 'tmpfs' || source.includes('/kubernetes.io~empty-dir/')
}

function parseMount(line: string): Readonly<Record<'source' | 'place' | 'type', string>> {
  const [fields = '', system = ''] = line.split(' - ')
  const [, , , source = '', place = ''] = fields.split(' ')
  // The kernel writes a blank in a path as `\040`.
  const decoded = place.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  return { source, place: decoded, type: system.split(' ')[0] ?? '' }
}

/** Follows the links in a path, whose last parts need not exist. */
function realPathOf(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(realPathOf(dirname(path)), basename(path))
  }
}

/** Returns no mounts on other systems than Linux, so that nothing is known to vanish there. */
function readMounts(): string {
  try {
    return readFileSync('/proc/self/mountinfo', 'utf8')
  } catch {
    return ''
  }
}
