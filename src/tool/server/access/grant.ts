/** Describes which rights a token of the HTTP API gives on which data. */

import { badArgument, defined } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'

/** The rights that a token can have. `'admin'` includes the others. */
export const RIGHTS = ['read', 'write', 'consume', 'admin'] as const
export const KINDS = ['cluster', 'map', 'queue', 'topic', 'lock', 'rate', 'workflow', 'entity'] as const

export type Right = (typeof RIGHTS)[number]
export type Kind = (typeof KINDS)[number]

/** Gives a token a right on all datasets, on those of one kind, or on those with a name. */
export interface Grant {
  readonly right: Right
  readonly kind?: Kind
  /** The name of the datasets. A `*` at the end stands for any text. */
  readonly name?: string
}

/** The right that a request needs on a dataset. Without a `name` here, a right on any dataset of the kind is enough. */
export interface Need {
  readonly right: Right
  readonly kind: Kind
  readonly name?: string | undefined
  /** The keys that the request changes there, for the audit. */
  readonly keys?: readonly unknown[] | undefined
}

/** The names of Troupe's own datasets, such as the list of actions, begin with this. */
export const OWN_PREFIX = 'troupe/'

const SHAPE = /^([a-z]+)(?::([a-z]+)(?::(.+))?)?$/

/** Reads a grant such as `admin`, `read:map` or `consume:queue:orders/*`. */
export function parseGrant(text: string): Grant {
  const [, right, kind, name] = SHAPE.exec(text) ?? []
  const isKnown = RIGHTS.some((each) => each === right) && (kind === undefined || KINDS.some((each) => each === kind))
  if (!isKnown) {
    throw badArgument(
      'a grant',
      `RIGHT, RIGHT:KIND or RIGHT:KIND:NAME, where RIGHT is ${RIGHTS.join(', ')} and KIND is ${KINDS.join(', ')}`,
      text,
    )
  }
  return { right: right as Right, ...defined({ kind: kind as Kind | undefined, name }) }
}

/** Throws `FORBIDDEN`, with the grants to add, unless a token has all these rights. */
export function checkGranted(grants: readonly Grant[], needs: readonly Need[]): void {
  const missing = needs.filter((need) => !isGranted(grants, need)).flatMap(allNeeds)
  if (missing.length > 0) throw new MissingGrants([...new Set(missing.map(grantText))])
}

export class MissingGrants extends TroupeError {
  readonly #grants: readonly string[]

  constructor(grants: readonly string[]) {
    const options = grants.map((grant) => ` --grant ${grant}`).join('')
    super(
      'FORBIDDEN',
      `the token lacks a grant: make a new token by 'troupe token' with the options of the old one and${options}`,
    )
    this.#grants = grants
  }

  /** The same refusal for a user of the application, who has no token. */
  ofUser(name: string): TroupeError {
    const message = `the user '${name}' lacks a grant: the application must give this user ${this.#grants.join(' and ')}`
    return new TroupeError('FORBIDDEN', message)
  }
}

export function grantText({ right, kind, name }: Grant | Need): string {
  return [right, kind ?? [], name ?? []].flat().join(':')
}

export function isGranted(grants: readonly Grant[], need: Need): boolean {
  return allNeeds(need).every(({ right, kind, name }) =>
    grants.some(
      (grant) =>
        (grant.right === right || grant.right === 'admin') &&
        (grant.kind === undefined || grant.kind === kind) &&
        (grant.name === undefined || name === undefined || fits(grant.name, name)),
    ),
  )
}

/**
 * Returns the rights that a request needs. For Troupe's own datasets this includes a right on the cluster, because a
 * change of them can break other programs.
 */
function allNeeds(need: Need): readonly Need[] {
  if (need.name?.startsWith(OWN_PREFIX) !== true) return [need]
  return [need, { right: need.right === 'read' ? 'read' : 'admin', kind: 'cluster' }]
}

function fits(pattern: string, name: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
}
