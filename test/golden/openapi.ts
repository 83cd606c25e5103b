/** Derives the OpenAPI document of the HTTP API from the table of routes and the types of its answers. */

import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import type { Field } from '../../src/tool/operation/field.ts'
import type { Route } from '../../src/tool/server/route/route.ts'
import { ROUTES } from '../../src/tool/server/route/routes.ts'

type Schema = Readonly<Record<string, unknown>>

const ANSWERS = fileURLToPath(new URL('../../src/tool/server/schema/answer/table.ts', import.meta.url))
const BASIC = fileURLToPath(new URL('../../src/tool/server/schema/answer/basic.ts', import.meta.url))
const BODIES = fileURLToPath(new URL('../../src/tool/server/schema/body.ts', import.meta.url))

/** Turns types into schemas. Types with a name become components, to which others refer. */
class Schemas {
  readonly components = new Map<string, Schema>()
  readonly #program = ts.createProgram([ANSWERS, BODIES], {
    strict: true,
    exactOptionalPropertyTypes: true,
    allowImportingTsExtensions: true,
    noEmit: true,
    skipLibCheck: true,
    types: [],
    lib: ['lib.es2023.d.ts'],
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2022,
  })
  readonly #checker = this.#program.getTypeChecker()

  /** The members of an interface that is a table, such as `Answers`. */
  table(file: string, name: string): ReadonlyMap<string, Schema> {
    const members = this.#type(file, name).getProperties()
    return new Map(members.map((member) => [member.name, this.#member(member)]))
  }

  named(file: string, name: string): Schema {
    return this.#schemaOf(this.#type(file, name))
  }

  #type(file: string, name: string): ts.Type {
    const source = this.#program.getSourceFile(file)
    const module = source === undefined ? undefined : this.#checker.getSymbolAtLocation(source)
    const found = module === undefined ? [] : this.#checker.getExportsOfModule(module)
    const symbol = found.find((each) => each.name === name)
    if (symbol === undefined) throw new Error(`${file} does not export ${name}`)
    return this.#checker.getDeclaredTypeOfSymbol(symbol)
  }

  #member(symbol: ts.Symbol): Schema {
    const schema = this.#schemaOf(this.#checker.getTypeOfSymbol(symbol))
    const description = this.#textOf(symbol)
    return description === '' ? schema : { ...schema, description }
  }

  #textOf(symbol: ts.Symbol): string {
    return ts.displayPartsToString(symbol.getDocumentationComment(this.#checker)).replaceAll('\n', ' ')
  }

  #schemaOf(type: ts.Type): Schema {
    const { flags, aliasSymbol } = type
    if (aliasSymbol?.name === 'JsonValue') return this.#component('JsonValue', aliasSymbol, () => ({}))
    if (flags & ts.TypeFlags.Unknown) return {}
    if (flags & ts.TypeFlags.Null) return { type: 'null' }
    if (type.isStringLiteral() || type.isNumberLiteral()) return { const: type.value }
    if (flags & ts.TypeFlags.BooleanLike) return { type: 'boolean' }
    if (flags & ts.TypeFlags.StringLike) return { type: 'string' }
    if (flags & ts.TypeFlags.NumberLike) return { type: 'number' }
    if (type.isUnion()) return this.#union(type.types)
    if (this.#checker.isArrayType(type)) {
      const [item] = this.#checker.getTypeArguments(type as ts.TypeReference)
      return { type: 'array', items: item === undefined ? {} : this.#schemaOf(item) }
    }
    const name = this.#nameOf(type)
    return name === undefined ? this.#object(type) : this.#component(name, type.symbol, () => this.#object(type))
  }

  /**
   * Returns the name of a type's schema, such as `PageOfQueueItem` for `Page<QueueItem>`; undefined for a type without
   * a name.
   */
  #nameOf(type: ts.Type): string | undefined {
    const name = type.symbol?.name ?? '__type'
    if (name.startsWith('__') || name === 'Readonly' || name === 'Record') return undefined
    const all = this.#checker.getTypeArguments(type as ts.TypeReference)
    const given = (type as ts.TypeReference).target === undefined ? [] : all
    const names = given.map((argument) => this.#nameOf(argument)).filter((each) => each !== undefined && each !== name)
    return [name, ...names].join('Of')
  }

  #component(name: string, symbol: ts.Symbol, make: () => Schema): Schema {
    if (!this.components.has(name)) {
      // Set the schema before it is complete, because a type can refer to itself.
      this.components.set(name, {})
      const description = this.#textOf(symbol)
      this.components.set(name, { ...make(), ...(description === '' ? {} : { description }) })
    }
    return { $ref: `#/components/schemas/${name}` }
  }

  #union(types: readonly ts.Type[]): Schema {
    const schemas = types.filter(({ flags }) => !(flags & ts.TypeFlags.Undefined)).map((type) => this.#schemaOf(type))
    const texts = schemas.map((schema) => schema.const)
    if (schemas.length > 1 && texts.every((text) => text !== undefined)) return { enum: texts }
    const different = new Map(schemas.map((schema) => [JSON.stringify(schema), schema]))
    const [only = {}] = different.values()
    return different.size === 1 ? only : { anyOf: [...different.values()] }
  }

  #object(type: ts.Type): Schema {
    const values = type.getStringIndexType()
    const members = type.getProperties()
    if (values !== undefined) return { type: 'object', additionalProperties: this.#schemaOf(values) }
    const required = members.filter((member) => !this.#isOptional(member)).map(({ name }) => name)
    const properties = Object.fromEntries(members.map((member) => [member.name, this.#member(member)]))
    return { type: 'object', properties, ...(required.length === 0 ? {} : { required }) }
  }

  /** Whether a member can be undefined, because JSON leaves it out then. */
  #isOptional(member: ts.Symbol): boolean {
    const type = this.#checker.getTypeOfSymbol(member)
    const mayLack = type.isUnion() && type.types.some(({ flags }) => flags & ts.TypeFlags.Undefined)
    return Boolean(member.flags & ts.SymbolFlags.Optional) || mayLack
  }
}

/** The routes that need no token. */
const HEALTH = {
  '/live': 'Whether this process runs.',
  '/ready': 'Whether this node has loaded its data, and its calls reach all shards; 503 if not.',
  '/writable': 'Whether writes succeed; 503 with the reasons if not, such as a lost quorum.',
}

export function openApi(): Readonly<Record<string, unknown>> {
  const schemas = new Schemas()
  const answers = schemas.table(ANSWERS, 'Answers')
  const streams = schemas.table(ANSWERS, 'Streams')
  const bodies = schemas.table(BODIES, 'Bodies')
  const failure = schemas.named(BASIC, 'Failure')
  const paths: Record<string, Record<string, unknown>> = {}
  for (const [path, summary] of Object.entries(HEALTH)) {
    const content = { 'application/json': { schema: { type: 'object' } } }
    const responses = { 200: { description: 'Yes.', content }, 503: { description: 'No.', content } }
    paths[path] = { get: { summary, operationId: path.slice(1), security: [], responses } }
  }
  for (const [place, route] of ROUTES) {
    const [method = '', path = ''] = place.split(' ')
    const body = bodies.get(place)
    const stream = streams.get(place)
    const answer = stream ?? answers.get(place)
    if (answer === undefined) throw new Error(`no type in answer/table.ts describes ${place}`)
    if (route.takesBody !== (body !== undefined)) throw new Error(`body.ts must have ${place} if it takes a body`)
    const content = { [stream === undefined ? 'application/json' : 'text/event-stream']: { schema: answer } }
    paths[path] = {
      ...paths[path],
      [method.toLowerCase()]: {
        summary: route.summary,
        operationId: idOf(method, path),
        tags: [route.access.kind],
        parameters: Object.entries(route.query).map(([name, field]) => parameter(name, field)),
        ...(body === undefined ? {} : { requestBody: { required: true, content: { 'application/json': { schema: body } } } }),
        responses: {
          200: { description: 'The answer.', content },
          default: { description: 'The error.', content: { 'application/json': { schema: failure } } },
        },
        'x-grant': grantOf(route),
      },
    }
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Troupe', version: '1', description: DESCRIPTION },
    // This address is relative to the document, so that it is also right behind a proxy that adds a path.
    servers: [{ url: '.' }],
    security: [{ token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer', description: "`troupe token` makes one." } },
      schemas: Object.fromEntries([...schemas.components].sort(([one], [other]) => (one < other ? -1 : 1))),
    },
  }
}

const DESCRIPTION =
  'Maps, queues, topics, locks and workflows of a Troupe cluster as JSON. Any node answers for the whole cluster. Times are ' +
  'milliseconds since 1970, durations are milliseconds. A request may also give a duration as a text, such as `30s`.'

function parameter(name: string, { help, schema, isRequired }: Field<unknown>): object {
  return { name, in: 'query', description: help, required: isRequired === true, schema }
}

function grantOf({ access: { right, kind, name, alsoReads, isInBody } }: Route): string {
  if (isInBody === true) return 'read or write, for each dataset in the body'
  const grant = (each: string): string => [each, kind, ...(name === undefined ? [] : [`{${name}}`])].join(':')
  return alsoReads === true ? `${grant(right)} and ${grant('read')}` : grant(right)
}

/** `postQueuePurge` for `POST /api/queue/purge`. */
function idOf(method: string, path: string): string {
  const parts = path.replace('/api/', '').split('/')
  return method.toLowerCase() + parts.map((part) => part.slice(0, 1).toUpperCase() + part.slice(1)).join('')
}
