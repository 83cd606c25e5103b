/** Errors that every driver gives in the same words: for a closed driver, and a write whose condition does not hold. */

import { TroupeError } from '../../base/error.ts'
import type { Fence, Revision } from '../facet/call.ts'

export function closed(): TroupeError {
  return new TroupeError('CLOSED', 'this Troupe has been closed: open another one')
}

/**
 * The error of a write whose condition does not hold.
 *
 * @param present the revision of the key; 0 if it is absent
 */
export function wrongRevision(ifRevision: Revision, present: Revision): TroupeError {
  const state = present === 0n ? 'is absent' : `has revision ${present}`
  return new TroupeError(
    'CONFLICT',
    `\`ifRevision\` is ${ifRevision}, but the key ${state}: read it again and repeat the write`,
    { details: { revision: present } },
  )
}

export function fenced({ name, token }: Fence): TroupeError {
  return new TroupeError(
    'FENCED',
    `token ${token} of '${name}' is outdated, because the lock was released or has another holder: stop the work that relies on it`,
    { details: { name, token } },
  )
}

/**
 * The error of a driver whose client is not installed, or does not load.
 *
 * @param client the package with the version to install, such as `pg@8`
 */
export function missingClient(engine: string, client: string, cause: unknown): TroupeError {
  const { code = '', message = '' } = cause as { readonly code?: string; readonly message?: string }
  if (code.endsWith('MODULE_NOT_FOUND'))
    return new TroupeError('UNSUPPORTED', `the driver for ${engine} needs a package: run \`npm install ${client}\``, {
      cause,
    })
  return new TroupeError(
    'UNSUPPORTED',
    `the driver for ${engine} cannot load the package ${client} (${message}): if a bundler has made this program, mark the package as external`,
    { cause },
  )
}

/** The refusal of a settlement, because the consumer no longer has the message. */
export function staleDelivery(id: string): TroupeError {
  return new TroupeError(
    'FENCED',
    `this worker no longer has message ${id}: it is settled already, or its lease is over. Stop handling it`,
  )
}
