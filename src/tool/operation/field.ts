/** A field is a parameter in the query of a request, or on a command line: its type, its limits and its help. */

export interface Field<Value> {
  /** Sentences, with the names of other fields in backticks. */
  readonly help: string
  /** Stands for the value on a help page. A flag has none. */
  readonly placeholder?: string
  /** As in JSON Schema. */
  readonly schema: Readonly<Record<string, unknown>>
  readonly isRequired?: true
  readonly read: (given: Given) => Value
}

/** A field as a request or a command line has it. */
export interface Given {
  /** Such as `ifRevision` or `--if-revision`. */
  readonly name: string
  /** One text for each use of the field. */
  readonly texts: readonly string[]
  /** Whether a person has typed it. A short number is then probably not meant as milliseconds. */
  readonly isTyped: boolean
  /** Returns the error for a text that breaks a rule. */
  readonly wrong: (rule: string, text: string) => Error
}

export type Fields = Readonly<Record<string, Field<unknown>>>

export type FieldsOf<Values> = { readonly [Name in keyof Required<Values>]: Field<Values[Name]> }

export type ValuesOf<Some extends Fields> = {
  readonly [Name in keyof Some]: Some[Name] extends Field<infer Value> ? Value : never
}

/** @param parse returns undefined for a text that breaks the rule */
export function field<Value>(
  facts: Pick<Field<Value>, 'help' | 'placeholder' | 'schema'>,
  rule: string,
  parse: (text: string, given: Given) => Value | undefined,
): Field<Value | undefined> {
  const read = (given: Given): Value | undefined => {
    const last = given.texts.at(-1)
    if (last === undefined) return undefined
    const value = parse(last, given)
    if (value === undefined) throw given.wrong(rule, last)
    return value
  }
  return { ...facts, read }
}

/** Routes and commands refuse the lack of such a field before they read it. */
export function required<Value>(optional: Field<Value | undefined>): Field<Value> {
  return { ...(optional as Field<Value>), isRequired: true }
}

export function withDefault<Value>(optional: Field<Value | undefined>, usual: Value): Field<Value> {
  return { ...optional, schema: { ...optional.schema, default: usual }, read: (given) => optional.read(given) ?? usual }
}

export function optionalText(help: string, placeholder = 'TEXT'): Field<string | undefined> {
  return { help, placeholder, schema: { type: 'string' }, read: (given) => given.texts.at(-1) }
}

export function text(help: string): Field<string> {
  return required(optionalText(help))
}

/** Refuses an empty text, which an unset variable of a shell gives. */
export function filled(optional: Field<string | undefined>): Field<string | undefined> {
  return field(optional, 'a text of at least 1 character', (given) => given || undefined)
}

export function textOrEmpty(help: string): Field<string> {
  return { ...optionalText(help), read: (given) => given.texts.at(-1) ?? '' }
}

/** A text that can be repeated. */
export function texts(help: string, placeholder = 'TEXT'): Field<readonly string[]> {
  return { help, placeholder, schema: { type: 'array', items: { type: 'string' } }, read: (given) => given.texts }
}

export function optionalInteger(
  help: string,
  least: number,
  most: number = Number.MAX_SAFE_INTEGER,
): Field<number | undefined> {
  const range = least >= 0 && most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`
  const schema = { type: 'integer', minimum: least, maximum: most }
  return field({ help, placeholder: 'N', schema }, `an integer ${range}`, (digits) =>
    /^-?\d+$/.test(digits) && Number(digits) >= least && Number(digits) <= most ? Number(digits) : undefined,
  )
}

export function integer(help: string, least: number, most: number, usual: number): Field<number> {
  return withDefault(optionalInteger(help, least, most), usual)
}

/** A route replaces this field by its own, which has a default and an upper limit. */
export const LIMIT: Field<number | undefined> = optionalInteger('At most N. Default: all.', 0)

export function optionalChoice<const Choice extends string>(
  help: string,
  known: readonly Choice[],
  placeholder = 'WHICH',
): Field<Choice | undefined> {
  const facts = { help, placeholder, schema: { type: 'string', enum: known } }
  return field(facts, `one of ${known.join(', ')}`, (word) => known.find((each) => each === word))
}

/** One of some texts; the first one is the default. */
export function choice<const Choice extends string>(help: string, ...known: readonly Choice[]): Field<Choice> {
  return withDefault(optionalChoice(help, known), known[0] as Choice)
}

/** True or false; the default is false. */
export function flag(help: string): Field<boolean> {
  const { read } = optionalChoice(help, ['false', 'true'])
  return { help, schema: { type: 'boolean', default: false }, read: (given) => read(given) === 'true' }
}

export function splitList(list: string): string[] {
  return list
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}
