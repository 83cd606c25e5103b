/** Finds the content of an object that is outside its enumerable fields. Calls none of its getters and methods. */

import { hashText } from '../binary/hash.ts'
import { isTroupeError } from '../error.ts'

/** The fields of an error that every encoding of errors has. */
export const ERROR_FIELDS: ReadonlySet<string> = new Set(['name', 'message', 'cause', 'errors', 'stack'])

/** The fields in which a `SuppressedError` holds its two errors. `using` throws one if the disposal fails, too. */
export function heldFields({ name }: Error): readonly string[] {
  return name === 'SuppressedError' ? ['error', 'suppressed'] : []
}

/** Matches the use of a private name, unless it is called. */
const PRIVATE_NAME = /\.#([\p{ID_Continue}$]+)(?![\p{ID_Continue}$(])/gu
/** Matches the declaration of a private field of instances. */
const PRIVATE_FIELD = /(?<!\.|\bstatic\s*)#([\p{ID_Continue}$]+)(?![\p{ID_Continue}$]|\s*\()/gu
/** Properties that the language, compilers and fake timers add. */
const NO_CONTENT: ReadonlySet<string> = new Set(['constructor', 'lastIndex', '__esModule'])
/** Matches the symbols with which `EventEmitter` and Immer mark instances. */
const MARK = /^Symbol\((?:kCapture|shapeMode|immer-draftable)\)$/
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
  /** Whether the value is refused. Otherwise the part may be derived, or may belong to the class or a library. */
  readonly isRefused?: boolean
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
    const { hasPrivateFields, hasMethods, member, inherited } = this.#traitsOf(value)
    if (hasPrivateFields) return { what: 'its private fields', isRefused: true }
    const isInstance = kind === 'Object' && (hasMethods || member !== undefined)
    if (isInstance && hasOnlyInternals(value)) return { what: 'the result of its `toJSON`', isRefused: true }
    const keys = droppedKeys(value, kind, keepsErrors)
    const state = kind === 'Error' ? undefined : keys.find((key) => isState(value, key, isInstance))
    const dropped = state ?? keys[0]
    if (dropped !== undefined) return { what: `its property \`${String(dropped)}\``, isRefused: state !== undefined }
    if (member !== undefined) return { what: member }
    const name = inherited.find((each) => !Object.hasOwn(value, each))
    if (name !== undefined) return { what: `its inherited property \`${name}\`` }
    // In the rows of node-postgres, an interval of zero has no fields.
    return isInstance && Object.keys(value).length === 0 && classOf(value) !== 'PostgresInterval'
      ? { what: 'any state that its methods keep elsewhere' }
      : undefined
  }

  /** Identifies the class of a value. A class that is declared again and again keeps its id. */
  idOf(value: object): string {
    return classOf(value) + this.#traitsOf(value).sourceHash
  }

  /** @param value a result of `toJSON`, or an object without that method */
  lossInJson(value: object): Loss | undefined {
    const kind = kindOf(value)
    if (['Array', 'Number', 'String', 'Boolean'].includes(kind) || ArrayBuffer.isView(value)) return undefined
    const { hasPrivateFields, member } = this.#traitsOf(value)
    if (kind === 'Error' && !hasPrivateFields) return { what: 'its message' }
    if (kind === 'Map' || kind === 'Set' || (kind !== 'Object' && Object.keys(value).length === 0))
      return { what: 'its content', isRefused: true }
    // A class keeps a property out of JSON by hiding it. Only a getter suggests that a reader needs it.
    return hasPrivateFields || (kind === 'Object' && member !== undefined) ? this.lossOf(value, false) : undefined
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

/** An instance keeps state in hidden properties. In a plain object, they are the notes of some library. */
function isState(value: object, key: string | symbol, isInstance: boolean): boolean {
  const { enumerable, value: content } = Object.getOwnPropertyDescriptor(value, key) ?? {}
  const isField = typeof key === 'string' && enumerable === true
  return (isInstance || isField) && content !== undefined && typeof content !== 'function'
}

function droppedKeys(value: object, kind: string, keepsErrors: boolean): readonly (string | symbol)[] {
  if (kind === 'Error') return droppedOfError(value as Error, keepsErrors)
  return [...droppedNames(value, kind), ...Object.getOwnPropertySymbols(value).filter((key) => !MARK.test(String(key)))]
}

function droppedNames(value: object, kind: string): readonly string[] {
  if (Array.isArray(value))
    return Object.getOwnPropertyDescriptor(value, 'toJSON')?.enumerable === false ? ['toJSON'] : []
  const indexes = ArrayBuffer.isView(value) && 'length' in value ? Number(value.length) : 0
  if (indexes > MOST_INDEXES || (indexes > 0 && [kind, 'Buffer'].includes(classOf(value)))) return []
  const fields = Object.keys(value)
  if (kind !== 'Object' && fields.length > indexes && !Object.hasOwn(value, Symbol.toStringTag))
    return fields.slice(indexes)
  const names = Object.getOwnPropertyNames(value)
  if (names.length === fields.length) return []
  return names.filter((name) => !NO_CONTENT.has(name) && !Object.prototype.propertyIsEnumerable.call(value, name))
}

function droppedOfError(error: Error, keepsFields: boolean): readonly string[] {
  const dropped = Object.entries(Object.getOwnPropertyDescriptors(error)).filter(([name, { enumerable, value }]) => {
    if (ERROR_FIELDS.has(name)) return name === 'errors' && enumerable && error.name !== 'AggregateError'
    if (heldFields(error).includes(name)) return false
    return enumerable ? !keepsFields : typeof value !== 'function' && !name.startsWith('_')
  })
  return dropped.some(([name]) => name === 'code') ? ['code'] : dropped.map(([name]) => name)
}
