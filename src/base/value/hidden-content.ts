/** Finds the content of an object that is outside its enumerable fields. Calls none of its getters and methods. */

import { hashText } from '../binary/hash.ts'
import { isTroupeError } from '../error.ts'

/** The fields of an error that every encoding of errors has. */
export const ERROR_FIELDS: ReadonlySet<string> = new Set(['name', 'message', 'cause', 'errors', 'stack'])

/** Matches the use of a private name, unless it is called. */
const PRIVATE_NAME = /\.#([\p{ID_Continue}$]+)(?![\p{ID_Continue}$(])/gu
/** Matches the declaration of a private field of instances. */
const PRIVATE_FIELD = /(?<!\.|\bstatic\s*)#([\p{ID_Continue}$]+)(?![\p{ID_Continue}$]|\s*\()/gu
/** Properties that the language, compilers and fake timers add. */
const NO_CONTENT: ReadonlySet<string> = new Set(['constructor', 'lastIndex', '__esModule'])
/** Matches private fields as TypeScript, Babel, SWC and esbuild compile them, and as people write them by hand. */
const WEAK_MAP = /\.get\(this\)|(?:private_?field_?(?:init|get)\w*\)?|__privateGet)\(this,/i
/** Matches the same after a minifier, and some innocent calls. */
const MINIFIED = /(?<!Reflect)\.set\(this,|[^\w$.][\w$]{1,2}\(this,[\w$]{1,2}[,)]/
const BUILT_IN = /^(?:function Buffer\(|class DOMException\b|function \w+\(\) \{\s*\[native code\])/
/** Listing the fields of a typed array also lists each index, so only short ones of subclasses are examined. */
const MOST_INDEXES = 4096

export interface Loss {
  /** Such as "its private fields". */
  readonly what: string
  /** Whether nothing of use would arrive. */
  readonly isTotal?: boolean
}

/** The facts about a class, with the classes that it extends. */
interface Traits {
  /** Tells apart classes with the same name, or without one. */
  sourceHash: string
  hasPrivateFields: boolean
  hasMethods: boolean
  /** The first member that may stand for content. */
  member: string | undefined
  /** The names of the data that instances inherit. */
  readonly inherited: string[]
}

export class HiddenContent {
  readonly #classes = new WeakMap<object, Traits>()

  /** @param keepsErrors whether the codec keeps the fields of errors */
  lossOf(value: object, keepsErrors: boolean): Loss | undefined {
    const kind = kindOf(value)
    if (kind === 'Error' && keepsErrors && isTroupeError(value)) return undefined
    const dropped = droppedProperty(value, kind, keepsErrors)
    if (kind === 'Error' && dropped !== undefined) return { what: dropped }
    const { hasPrivateFields, hasMethods, member, inherited } = this.#traitsOf(value)
    const isInstance = kind === 'Object' && (hasMethods || hasPrivateFields)
    if (isInstance && hasOnlyInternals(value)) return { what: 'the result of its `toJSON`', isTotal: true }
    const isEmpty = isInstance && Object.keys(value).length === 0
    if (hasPrivateFields) return { what: 'its private fields', isTotal: isEmpty }
    const what = member ?? dropped
    if (what !== undefined) return { what }
    const name = inherited.find((each) => !Object.hasOwn(value, each))
    if (name !== undefined) return { what: `its inherited property \`${name}\`` }
    // In the rows of node-postgres, an interval of zero has no fields.
    return isEmpty && classOf(value) !== 'PostgresInterval'
      ? { what: 'any state that its methods keep elsewhere' }
      : undefined
  }

  /** Identifies the class of a value. A class that is declared again and again keeps its id. */
  idOf(value: object): string {
    return classOf(value) + this.#traitsOf(value).sourceHash
  }

  /** @param value a result of `toJSON`, or an object without that method */
  lossInJson(value: object): string | undefined {
    const kind = kindOf(value)
    if (['Array', 'Number', 'String', 'Boolean'].includes(kind) || ArrayBuffer.isView(value)) return undefined
    if (kind === 'Error') return 'its message'
    if (kind !== 'Object' && Object.keys(value).length === 0) return 'its content'
    const { hasPrivateFields, member } = this.#traitsOf(value)
    return hasPrivateFields ? 'its private fields' : member
  }

  #traitsOf(value: object): Traits {
    const prototype = Reflect.getPrototypeOf(value) ?? Object.prototype
    let traits = this.#classes.get(prototype)
    if (traits === undefined) {
      traits = { sourceHash: '', hasPrivateFields: false, hasMethods: false, member: undefined, inherited: [] }
      for (let level: object | null = prototype; level !== null; level = Reflect.getPrototypeOf(level))
        addTraits(traits, level, kindOf(value))
      this.#classes.set(prototype, traits)
    }
    return traits
  }
}

/** The built-in type, also of an object of another realm. */
export function kindOf(value: object): string {
  if (value instanceof Error) return 'Error'
  const tag = Object.prototype.toString.call(value)
  return tag === '[object Object]' ? 'Object' : tag.slice('[object '.length, -1)
}

export function classOf(value: object): string {
  // The published code of dayjs is minified.
  if (isDayjs(value)) return 'Dayjs'
  const name: unknown = typeof value.constructor === 'function' ? value.constructor.name : undefined
  return typeof name === 'string' && name !== '' && name !== 'Object' ? name : kindOf(value)
}

function isDayjs(value: object): boolean {
  return '$d' in value && '$ms' in value
}

/** Recognises the common classes whose enumerable fields are no part of their interface. */
function hasOnlyInternals(value: object): boolean {
  return (
    ('_bsontype' in value && 'toHexString' in value && 'getTimestamp' in value) ||
    'isLuxonDateTime' in value ||
    isDayjs(value)
  )
}

function addTraits(traits: Traits, prototype: object, kind: string): void {
  const members = Object.getOwnPropertyDescriptors(prototype)
  const maker: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value
  const source = typeof maker === 'function' ? Function.prototype.toString.call(maker) : ''
  // Any other native class of ordinary objects belongs to an addon.
  if (kind === 'Object' ? source.startsWith('function Object(') : BUILT_IN.test(source)) return
  traits.sourceHash += hashText(source)
  traits.hasPrivateFields ||= WEAK_MAP.test(source) || hasPrivateField(source)
  if (Object.hasOwn(members, 'toJSON')) traits.member = 'the result of its `toJSON`'
  for (const [name, found] of Object.entries(members)) {
    if (name === 'constructor' || (kind === 'Error' && ERROR_FIELDS.has(name))) continue
    if (typeof found.value === 'function') traits.hasMethods = true
    else if (found.get !== undefined) traits.member ??= `its getter \`${name}\``
    else if (found.enumerable === true) traits.inherited.push(name)
  }
  if (MINIFIED.test(source)) traits.member ??= 'any private fields'
}

/** JavaScript has no reflection for private fields, so this reads the source of the class. */
function hasPrivateField(source: string): boolean {
  const fields = new Set(Array.from(source.matchAll(PRIVATE_FIELD), ([, name]) => name))
  return Array.from(source.matchAll(PRIVATE_NAME)).some(([, name]) => fields.has(name))
}

function droppedProperty(value: object, kind: string, keepsErrors: boolean): string | undefined {
  const name =
    droppedName(value, kind, keepsErrors) ?? (kind === 'Error' ? undefined : Object.getOwnPropertySymbols(value)[0])
  return name === undefined ? undefined : `its property \`${String(name)}\``
}

function droppedName(value: object, kind: string, keepsErrors: boolean): string | undefined {
  if (Object.getOwnPropertyDescriptor(value, 'toJSON')?.enumerable === false) return 'toJSON'
  if (Array.isArray(value)) return undefined
  const indexes = ArrayBuffer.isView(value) && 'length' in value ? Number(value.length) : 0
  if (indexes > MOST_INDEXES || (indexes > 0 && [kind, 'Buffer'].includes(classOf(value)))) return undefined
  const fields = Object.keys(value)
  if (kind === 'Error') return droppedOfError(value as Error, keepsErrors)
  if (kind !== 'Object' && fields.length > indexes) return fields[indexes]
  const names = Object.getOwnPropertyNames(value)
  if (names.length === fields.length) return undefined
  return names.find((name) => !NO_CONTENT.has(name) && !Object.prototype.propertyIsEnumerable.call(value, name))
}

function droppedOfError(error: Error, keepsFields: boolean): string | undefined {
  const dropped = Object.entries(Object.getOwnPropertyDescriptors(error)).filter(([name, { enumerable, value }]) => {
    if (ERROR_FIELDS.has(name)) return name === 'errors' && enumerable && error.name !== 'AggregateError'
    return enumerable ? !keepsFields : typeof value !== 'function' && !name.startsWith('_')
  })
  return (dropped.find(([name]) => name === 'code') ?? dropped[0])?.[0]
}
