/** Defines a route of the HTTP API: its parameters, the right that it needs, and the function that answers. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import { decodeText } from '../../../base/value/encoding.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { Fields, ValuesOf } from '../../operation/field.ts'
import { checkGranted, type Grant, isGranted, type Kind, type Need, type Right } from '../access/grant.ts'
import { checkJson } from '../access/guard.ts'
import type { HttpRequest } from '../http/exchange.ts'
import { readQuery } from '../http/query.ts'
import type { PlacedEvent } from '../http/stream.ts'
import type { Answers, Streams } from '../schema/answer/table.ts'
import type { Bodies } from '../schema/body.ts'
import { parseJson } from '../schema/json-value.ts'
import type { Services } from '../service/services.ts'

/** How long an answer may take. Usual proxies wait for at least 30 s. */
const TIMEOUT_MS: Millis = 10_000
/** The most bytes of a request's body. As JSON, a value of 1 MiB takes up to 6 bytes for each of its own. */
const BODY_LIMIT_BYTES = 6 * 2 ** 20 + 65_536

export interface Access {
  readonly right: Right
  readonly kind: Kind
  /**
   * The query parameter with the name of the dataset. A route without this parameter lists datasets, and shows only
   * those that the token may read.
   */
  readonly name?: string
  /** Whether the token also needs the right `read`, because the answer to a write shows a value. */
  readonly alsoReads?: true
  /** Whether the body names the datasets. Then only the route's `needs` count. */
  readonly isInBody?: true
}

/** A request that has passed all checks, for the function that answers it. */
export interface Call<Query, Body = undefined> {
  readonly query: Query
  readonly body: Body
  readonly header: HttpRequest['header']
  /** Options that end the calls of the cluster when the client hangs up, or before a proxy does. */
  readonly options: CallOptions & { readonly signal: AbortSignal }
  /** Returns the signal for a long wait. It also aborts when the server is about to close, or the token ends. */
  readonly lasting: () => AbortSignal
  /**
   * Reads another `GET` route by its address relative to `/api/`. Resolves with a `Failure` if that route has failed.
   */
  readonly read: (get: string) => Promise<unknown>
  /** Whether the token of the request has this right on a dataset. */
  readonly may: (right: Right, kind: Kind, name: string) => boolean
  /** Sets a function that runs if the answer does not reach the client. */
  readonly ifLost: (undo: () => void) => void
}

/** Reads the body of a request, whose size was checked before. */
export type BodyReader<Body> = ((body: unknown) => Body) & { readonly members?: ReadonlySet<string> }

interface Facts<Query extends Fields, Body, Answer> {
  /** Describes the route in a sentence, for `/openapi.json`. */
  readonly summary: string
  readonly access: Access
  readonly query: Query
  readonly body?: BodyReader<Body>
  /** Returns the rights that a request needs on the datasets in its body. */
  readonly needs?: (body: Body) => readonly Need[]
  /** Returns the keys in the body, for the audit. The body is not checked yet. */
  readonly keys?: (body: Body) => readonly unknown[]
  /** Default: `parseJson`. */
  readonly parse?: (text: string) => unknown
  /** Whether the audit lists each use of the route. Default: if it needs the right `write` or `admin`. */
  readonly isAction?: boolean
  /** The operation that the route shares with a command. */
  readonly operation?: object
  readonly answer: (services: Services, call: Call<ValuesOf<Query>, Body>) => Answer | Promise<Answer>
}

export interface Route<Answer = unknown>
  extends Pick<Facts<Fields, never, never>, 'summary' | 'access' | 'query' | 'isAction' | 'operation'> {
  readonly takesBody: boolean
  readonly run: (services: Services, asked: Asked) => Promise<Answer>
}

/** A request with the rights of its token. */
export interface Asked {
  readonly request: Pick<HttpRequest, 'query' | 'signal' | 'header' | 'body'>
  /** See {@link Call.lasting}. */
  readonly lasting: () => AbortSignal
  readonly grants: readonly Grant[]
  /** How long the answer to this request may take. */
  readonly timeout?: Millis
  /** See {@link Call.read}. */
  readonly read: (get: string) => Promise<unknown>
  /** See {@link Call.ifLost}. */
  undo?: (() => void) | undefined
  /** The rights that the body needs, as soon as it is read. */
  needs?: readonly Need[]
  keys?: readonly unknown[] | undefined
  /** Runs when the request has passed its checks, before anything changes. */
  begin?: () => Promise<void>
}

type AllAnswers = Answers & { readonly [Place in keyof Streams]: AsyncIterable<Streams[Place] | PlacedEvent> }

/** Some of the routes, by their method and path. */
export type Routes = { readonly [Place in keyof AllAnswers]?: Route<AllAnswers[Place]> }

export function route<Query extends Fields, Answer, Body = undefined>(
  facts: Facts<Query, Body, Answer>,
): Route<Answer> {
  const { answer, body: readBody, needs, keys, parse = parseJson, ...rest } = facts
  return {
    isAction: ['write', 'admin'].includes(facts.access.right),
    ...rest,
    takesBody: readBody !== undefined,
    run: async (services, asked) => {
      const { request, grants, timeout = TIMEOUT_MS } = asked
      const { signal } = request
      const query = readQuery(facts.query, request.query)
      const body = readBody === undefined ? undefined : readBody(parse(await textOf(request)))
      if (readBody === undefined && facts.access.right === 'admin') await refuseBody(request)
      asked.keys = keys?.(body as Body)
      if (needs !== undefined) {
        asked.needs = needs(body as Body)
        checkGranted(grants, asked.needs)
      }
      if (asked.begin !== undefined) await asked.begin()
      return answer(services, {
        query,
        body: body as Body,
        header: request.header,
        options: { signal, timeout },
        lasting: asked.lasting,
        read: asked.read,
        may: (right, kind, name) => isGranted(grants, { right, kind, name }),
        ifLost: (undo) => {
          asked.undo = undo
        },
      })
    },
  }
}

/** Reads a body that is an object with some of these members. The calls of the cluster check the values. */
export function members<Place extends keyof Bodies>(
  ...names: readonly (keyof Bodies[Place] & string)[]
): BodyReader<Bodies[Place]> {
  const known = new Set<string>(names)
  const read = (body: unknown): Bodies[Place] => {
    if (Array.isArray(body)) throw badArgument('the body', 'an object', body)
    refuseUnknownOptions('the body', body as object, known)
    return body as Bodies[Place]
  }
  return Object.assign(read, { members: known })
}

/** A selection in the body would be ignored, so the action would change everything. */
async function refuseBody(request: Asked['request']): Promise<void> {
  if (/^({\s*})?$/.test(decodeText(await request.body(BODY_LIMIT_BYTES), 'the body').trim())) return
  throw invalidArgument('this route takes no body: put its parameters into the query')
}

async function textOf(request: Asked['request']): Promise<string> {
  checkJson(request)
  return decodeText(await request.body(BODY_LIMIT_BYTES), 'the body')
}
