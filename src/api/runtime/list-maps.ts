import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { MapSize } from '../../contract/model/status.ts'

/** A map with the number of its keys. */
export interface NamedMap extends MapSize {
  /** How the map was defined: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
  readonly kind: 'strong' | 'eventual' | 'paxos'
}

export async function listMaps(driver: CompleteDriver, options: CallOptions): Promise<readonly NamedMap[]> {
  const { name, maps, eventualMaps, registers } = driver
  if (maps.list === undefined)
    throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot list maps: use Troupe's own engine`)
  const [strong, eventual, paxos] = await Promise.all([
    maps.list(options),
    ifSupported(async () => eventualMaps.list(options)),
    ifSupported(async () => registers.list(options)),
  ])
  return [...ofKind('strong', strong), ...ofKind('eventual', eventual), ...ofKind('paxos', paxos)]
}

function ofKind(kind: NamedMap['kind'], maps: readonly MapSize[]): readonly NamedMap[] {
  return maps.map((map) => ({ ...map, kind }))
}

/** The driver, or the version of the cluster, may not support maps of this kind. */
async function ifSupported(list: () => Promise<readonly MapSize[]>): Promise<readonly MapSize[]> {
  try {
    return await list()
  } catch (error) {
    if (isTroupeError(error, 'UNSUPPORTED', 'VERSION_SKEW')) return []
    throw error
  }
}
