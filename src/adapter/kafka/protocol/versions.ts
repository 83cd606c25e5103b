/** Asks a broker which versions of requests it has, and refuses brokers that are too old. */

import { createAPI, protocolAPIsById, type Reader } from '@platformatic/kafka'
import { apiVersionsV3 } from '@platformatic/kafka/apis'
import { TroupeError } from '../../../base/error.ts'
import { VERSION } from '../../../platform/system/version.ts'
import { type Call, callOf, type Format } from './call.ts'
import { accept } from './refusal.ts'

/** The range of versions that a broker has, by the number of the request. */
export type Versions = ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }>

/**
 * The requests that the driver cannot do without. Kafka has the last one from version 2.6 on, and so it also has all
 * others that the driver sends. Hosted services may lack some of those.
 */
const REQUIRED: readonly Format[] = [
  { key: 0, version: 7 },
  { key: 1, version: 10 },
  { key: 3, version: 7 },
  { key: 8, version: 8 },
  { key: 11, version: 6 },
  { key: 22, version: 3 },
  { key: 16, version: 4 },
]

/** The client would also read the broker's features, with a reader that follows negative lengths. */
export function listVersions(): Call<Versions> {
  const { key, version } = apiVersionsV3.api
  const write = () => apiVersionsV3.createRequest('troupe', VERSION)
  const request = createAPI<[], Versions>(
    key,
    version,
    write,
    (_id, _key, _version, from) => versionsIn(from),
    true,
    false,
  )
  return callOf(request, [], (versions) => versions)
}

function versionsIn(from: Reader): Versions {
  accept(from.readInt16())
  return from.readMap(() => [from.readInt16(), { minVersion: from.readInt16(), maxVersion: from.readInt16() }])
}

export function hasVersion(versions: Versions, { key, version }: Format): boolean {
  const range = versions.get(key)
  return range !== undefined && version >= range.minVersion && version <= range.maxVersion
}

/** @param versions empty if the broker does not even understand the question */
export function checkVersions(versions: Versions, broker: string): void {
  const lacked = [apiVersionsV3.api, ...REQUIRED].find((format) => !hasVersion(versions, format))
  if (lacked === undefined) return
  const message = `the broker ${broker} does not speak the protocol of Kafka 2.6 to 4 (it lacks version ${lacked.version} of the request ${protocolAPIsById[lacked.key]}): upgrade it`
  throw new TroupeError('UNSUPPORTED', message)
}
