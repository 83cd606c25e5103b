/**
 * Tokens of the HTTP API. A token contains its rights and the time of its end, signed with a key that every node
 * derives from the cluster's secret. So any node can check it alone, even after a restart and without a quorum.
 */

import { badArgument, defined } from '../../../base/argument.ts'
import { setNewest } from '../../../base/collection/set-newest.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { ALL_NAMESPACES, isNamespace } from '../../../contract/convention/namespace.ts'
import { type Grant, KINDS, parseGrant } from './grant.ts'

/** Signs and checks texts with the key of the cluster. */
export interface Signer {
  /** Returns the signature of a text, as letters, digits, `-` and `_`. */
  sign(text: string): string
  /** Whether a text has this signature. The comparison takes constant time. */
  isSigned(text: string, signature: string): boolean
  /** The latest tokens whose signatures were right. A change of the secret makes a new signer, which knows none. */
  readonly verified: Map<string, Identity>
}

export interface Claims {
  /** The name that the audit shows for the caller. */
  readonly name?: string
  readonly grants: readonly string[]
  /** The only namespace whose data the token reaches; absent for a token that reaches the data without a namespace. */
  readonly namespace?: string
  /** When the token ends; absent for a token without an end. */
  readonly until?: WallMillis
}

const OWNER_MS: Millis = 12 * 3_600_000
const MOST_VERIFIED = 1_000

/** The claims of a token for which nobody has named grants, such as that in the console's address. */
export function ownerAt(now: WallMillis): Claims {
  return { grants: ['admin'], until: now + OWNER_MS }
}

/** The rights of a request, and the name of its token for the audit. */
export interface Identity {
  readonly name: string
  readonly grants: readonly Grant[]
  /**
   * The namespace whose data the request reaches; `''` for the data without a namespace. See {@link Claims.namespace}.
   */
  readonly namespace: string
  /** When the token of the request ends; absent for a token without an end. */
  readonly until?: WallMillis
  /** Whether a user of the application has sent the request from a browser. */
  readonly isPerson?: boolean
}

export function makeToken({ name, grants, namespace, until }: Claims, signer: Signer): string {
  if (namespace !== undefined && !isNamespace(namespace))
    throw badArgument('the namespace of a token', "1 to 64 characters of A-Z a-z 0-9 . _ -, or '*'", namespace)
  const cluster = grants.map(parseGrant).find(({ kind }) => kind === 'cluster')
  if (cluster !== undefined && isConfined(namespace)) {
    const remedy = 'leave this grant or the namespace out'
    throw badArgument('a grant of a token for a namespace', 'about its data, not about the cluster', cluster, {
      remedy,
    })
  }
  if (name !== undefined && !/^[\w .@+-]{1,64}$/.test(name)) {
    throw badArgument('the name of a token', '1 to 64 letters, digits, blanks or . _ @ + -', name)
  }
  // JSON leaves out the members that are undefined.
  const claims = { name, grants, namespace, until }
  const text = btoa(JSON.stringify(claims)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
  return `${text}.${signer.sign(text)}`
}

/**
 * Reads the token of a request. Throws `UNAUTHENTICATED` if the token is missing, was not made for this cluster, or has
 * ended.
 */
export function readToken(token: string | undefined, signer: Signer, now: WallMillis): Identity {
  if (token === undefined) throw refused('this request needs a token')
  const known = signer.verified.get(token)
  const identity = known ?? verify(token, signer)
  if (identity.until !== undefined && identity.until <= now) throw refused('the token has expired')
  if (known === undefined) setNewest(signer.verified, token, identity, MOST_VERIFIED)
  return identity
}

function verify(token: string, signer: Signer): Identity {
  const [, text = '', signature = ''] = /^([\w-]+)\.([\w-]+)$/.exec(token) ?? []
  if (!signer.isSigned(text, signature)) throw refused('the token belongs to another cluster, or is incomplete')
  const {
    name = 'owner',
    grants,
    namespace,
    until,
  }: Claims = JSON.parse(atob(text.replaceAll('-', '+').replaceAll('_', '/')))
  const rights = grants.map(parseGrant)
  return {
    name,
    grants: isConfined(namespace) ? rights.flatMap(withoutCluster) : rights,
    namespace: namespace ?? '',
    ...defined({ until }),
  }
}

/**
 * Whether the token of a request must not see the cluster, whose logs, traces and problems are about all namespaces.
 */
export function isConfined(namespace: string | undefined): boolean {
  return namespace !== undefined && namespace !== ALL_NAMESPACES
}

export function withoutCluster(grant: Grant): readonly Grant[] {
  const kinds = grant.kind === undefined ? KINDS : [grant.kind]
  return kinds.filter((kind) => kind !== 'cluster').map((kind) => ({ ...grant, kind }))
}

function refused(why: string): TroupeError {
  return new TroupeError(
    'UNAUTHENTICATED',
    `${why}: make a token with 'troupe token', and send it as \`Authorization: Bearer TOKEN\``,
  )
}
