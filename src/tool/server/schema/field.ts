/** The parameters in the query of a request: their checks, and their description for `/openapi.json`. */

import { badArgument, checkChoice, invalidArgument, unknownName } from '../../../base/argument.ts'

export interface Field<Value> {
  readonly help: string
  /** As in JSON Schema. */
  readonly schema: Readonly<Record<string, unknown>>
  readonly isRequired: boolean
  /**
   * Reads the value of a parameter.
   *
   * @param text the first value; undefined if the request has no such parameter
   * @param all all values, for a parameter that can be repeated
   */
  readonly read: (text: string | undefined, name: string, all: readonly string[]) => Value
}

export type Fields = Readonly<Record<string, Field<unknown>>>

export type ValuesOf<Given extends Fields> = {
  readonly [Name in keyof Given]: Given[Name] extends Field<infer Value> ? Value : never
}

/** A parameter with a text, which the request must have. */
export function text(help: string): Field<string> {
  return required(optionalText(help))
}

export function optionalText(help: string): Field<string | undefined> {
  return { help, schema: { type: 'string' }, isRequired: false, read: (given) => given }
}

export function textOrEmpty(help: string): Field<string> {
  return { ...optionalText(help), read: (given = '') => given }
}

export function integer(help: string, least: number, most: number, usual: number): Field<number> {
  return {
    help,
    schema: { type: 'integer', minimum: least, maximum: most, default: usual },
    isRequired: false,
    read: (given, name) => {
      if (given === undefined) return usual
      const value = /^\d{1,15}$/.test(given) ? Number(given) : Number.NaN
      if (value >= least && value <= most) return value
      throw badArgument(name, `an integer from ${least} to ${most}`, given)
    },
  }
}

/** A parameter with a safe integer, which has no default. */
export function optionalInteger(help: string, least: number): Field<number | undefined> {
  const most = Number.MAX_SAFE_INTEGER
  return {
    help,
    schema: { type: 'integer', minimum: least, maximum: most },
    isRequired: false,
    read: (given, name) => {
      if (given === undefined) return undefined
      if (/^-?\d+$/.test(given) && Number(given) >= least && Number(given) <= most) return Number(given)
      throw badArgument(name, `an integer from ${least} to ${most}`, given)
    },
  }
}

/** Returns a parameter that the request must have. */
export function required<Value>(field: Field<Value | undefined>): Field<Value> {
  return {
    ...field,
    isRequired: true,
    read: (given, name, all) => {
      const value = field.read(given, name, all)
      if (value === undefined) throw invalidArgument(`the query parameter \`${name}\` is missing`)
      return value
    },
  }
}

/** A parameter with one of some texts; the first one is the default. */
export function choice<const Choice extends string>(help: string, ...known: readonly Choice[]): Field<Choice> {
  const [usual] = known
  return {
    help,
    schema: { type: 'string', enum: known, default: usual },
    isRequired: false,
    read: (given = usual, name) => {
      checkChoice(name, given, known)
      return given as Choice
    },
  }
}

/** A parameter that can be repeated, each time with one of some texts. The default is all of them. */
export function choices<Choice extends string>(help: string, known: readonly Choice[]): Field<readonly Choice[]> {
  return {
    help,
    schema: { type: 'array', items: { type: 'string', enum: known } },
    isRequired: false,
    read: (_, name, all) => {
      for (const given of all) checkChoice(name, given, known)
      return all.length === 0 ? known : (all as readonly Choice[])
    },
  }
}

/** A parameter that is true or false; the default is false. */
export function flag(help: string): Field<boolean> {
  const { read } = choice(help, 'false', 'true')
  return {
    help,
    schema: { type: 'boolean', default: false },
    isRequired: false,
    read: (given, name) => read(given, name, []) === 'true',
  }
}

/** A parameter with a text that can be repeated, and must be there at least once. */
export function texts(help: string): Field<readonly string[]> {
  return {
    help,
    schema: { type: 'array', items: { type: 'string' } },
    isRequired: true,
    read: (given, name, all) => {
      if (given === undefined) throw invalidArgument(`the query parameter \`${name}\` is missing`)
      return all
    },
  }
}

/** Reads all parameters of a request, and refuses unknown and ambiguous ones. */
export function readQuery<Given extends Fields>(fields: Given, query: URLSearchParams): ValuesOf<Given> {
  for (const name of query.keys()) {
    if (!Object.hasOwn(fields, name))
      throw invalidArgument(unknownName('there is no query parameter', name, Object.keys(fields)))
  }
  const values = Object.entries(fields).map(([name, field]) => {
    const all = query.getAll(name)
    if (field.schema.type !== 'array' && new Set(all).size > 1)
      throw invalidArgument(
        `the query parameter \`${name}\` must have one value, got ${all.length}: leave the others out`,
      )
    return [name, field.read(all[0], name, all)]
  })
  return Object.fromEntries(values) as ValuesOf<Given>
}
