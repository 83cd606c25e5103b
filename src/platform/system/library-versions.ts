/**
 * The versions of other libraries that Troupe supports. `package.json` names none, so that no install fails
 * (decision 104).
 */

import { TroupeError } from '../../base/error.ts'
import { installedVersion } from './installed-version.ts'

/** The first supported version of each library, and the last major version if a later one is likely to differ. */
export const SUPPORTED = {
  '@aws-sdk/client-s3': ['3.700.0', 3],
  '@aws-sdk/client-sqs': ['3.700.0', 3],
  '@fastify/rate-limit': ['7.6.0'],
  '@fastify/session': ['10.0.0'],
  '@nats-io/transport-node': ['3.3.1', 3],
  '@nestjs/common': ['10.0.0', 12],
  '@nestjs/core': ['10.0.0', 12],
  '@nestjs/throttler': ['4.0.0', 6],
  '@opentelemetry/api': ['1.3.0', 1],
  'express-rate-limit': ['6.0.0'],
  'express-session': ['1.17.0', 1],
  fastify: ['4.20.0', 5],
  ioredis: ['5.4.0'],
  keyv: ['4.5.4'],
  pg: ['8.11.0', 8],
  'rabbitmq-client': ['5.0.0', 5],
  'rate-limiter-flexible': ['2.4.0'],
  'socket.io-adapter': ['2.5.2', 2],
  unstorage: ['1.10.0', 1],
} as const

export type Library = keyof typeof SUPPORTED

/**
 * Warns if the installed version is not supported. It does not throw: that version may work, and the application may
 * use another copy.
 *
 * @param from the URL of the file that imports the library, by default one of Troupe
 */
export function checkVersion(library: Library, from?: string): void {
  const found = unsupportedVersion(library, from)
  if (found !== undefined) warnOfVersion(library, found)
}

export function warnOfVersion(library: Library, found: string | undefined = unsupportedVersion(library)): void {
  const warning = Object.assign(new Error(complaint(library, found)), { name: 'TroupeWarning', code: 'UNSUPPORTED' })
  // `emitWarning` waits for the next tick, and the library may end the program before it.
  process.emit('warning', warning)
}

/** The error for a loaded library that lacks something essential. */
export function tooOld(library: Library): TroupeError {
  return new TroupeError('UNSUPPORTED', complaint(library, unsupportedVersion(library)))
}

/** A prerelease counts as its release. */
function unsupportedVersion(library: Library, from?: string): string | undefined {
  const found = installedVersion(library, from)
  if (found === undefined) return undefined
  const [first, lastMajor = Number.POSITIVE_INFINITY] = SUPPORTED[library]
  return rankOf(found) < rankOf(first) || Number.parseInt(found, 10) > lastMajor ? found : undefined
}

function rankOf(version: string): number {
  return version.split('.', 3).reduce((rank, part) => rank * 100_000 + Number.parseInt(part, 10), 0)
}

function complaint(library: Library, found = 'an older version'): string {
  const [first, lastMajor] = SUPPORTED[library]
  const range = lastMajor === undefined ? `>=${first}` : `>=${first} <${lastMajor + 1}`
  return `Troupe supports ${library} ${range}, found ${found}: run \`npm install "${library}@${range}"\`, or update the package that installs it`
}
