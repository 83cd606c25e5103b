/** Keeps a node in production from acknowledging writes that the next restart or deploy would lose. */

import { readFileSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { isBucket } from '../../api/runtime/backup-option.ts'
import type { Environment, Settings } from '../../api/runtime/options.ts'
import { invalidArgument } from '../../base/argument.ts'
import { KINDS } from '../../contract/middleware/drivers.ts'
import { isProduction, type Platform, platformOf } from '../system/hosting.ts'

/** An `emptyDir` of Kubernetes, and the unnamed volumes that containerd, Docker and Podman make for `VOLUME`. */
const TEMPORARY_SOURCE = /\/kubernetes\.io~empty-dir\/|\/volumes\/[\da-f]{64}(\/_data)?$/
const REMOTE_TYPE = /^(nfs|fuse|cifs|9p|virtiofs)/

/** @param mounts returns the text of Linux's `/proc/self/mountinfo` */
export function refuseVanishingData(
  settings: Settings,
  environment: Environment,
  mounts: () => string = readMounts,
): void {
  const { dataDir, backup, drivers } = settings
  if (!isProduction(environment) || settings.choosesMemory || KINDS.every((kind) => drivers?.[kind])) return
  if (settings.roles === 'automatic' && settings.join.length > 0) return
  const platform = platformOf(environment)
  const lasts = (path: string): boolean => !isTemporary(realPathOf(resolve(path)), mounts(), platform)
  if (dataDir !== undefined && lasts(dataDir)) return
  if (backup?.restores === true && !backup.isCopy && (isBucket(backup.target) || lasts(backup.target))) return
  const loss =
    dataDir === undefined
      ? 'this node would keep its data only in memory'
      : `${platform?.name ?? 'the system'} deletes the data directory ${dataDir} when it replaces this instance`
  const volume = platform?.temporary ? '' : 'put `dataDir` (or TROUPE_DATA_DIR) on a lasting disk or a named volume, '
  throw invalidArgument(
    `${loss}, which production does not allow: ${volume}keep the data in PostgreSQL, or set a lasting \`backup\` with \`restore=automatic\`. To accept the loss, set \`durability: 'memory'\` (or TROUPE_DURABILITY=memory). See docs/guide/operate/platforms.md`,
  )
}

/** Whether a path is known to end with the instance. */
function isTemporary(path: string, mounts: string, platform: Platform | undefined): boolean {
  // A later mount hides an earlier one at the same place.
  const mount = mounts
    .split('\n')
    .map(parseMount)
    .filter(({ place }) => place === '/' || (place !== '' && `${path}/`.startsWith(`${place}/`)))
    .sort((one, other) => one.place.length - other.place.length)
    .at(-1)
  if (mount === undefined) return false
  const { place, source, type } = mount
  if (type === 'tmpfs' || type === 'ramfs' || TEMPORARY_SOURCE.test(source)) return true
  // An overlay at the root is the writable layer of a container.
  if (place === '/') return platform !== undefined || type === 'overlay'
  return platform?.temporary?.test(place) === true && !REMOTE_TYPE.test(type)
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
