/** Formats a value as short source text. */

const LONGEST_TEXT = 40
const MOST_ITEMS = 8

export function show(value: unknown, most: number = MOST_ITEMS): string {
  const inner = (item: unknown): string => show(item, most)
  if (typeof value === 'string') return showText(value)
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'function') return '() => …'
  if (Object.is(value, -0)) return '-0'
  if (typeof value !== 'object' || value === null) return String(value)
  if (value instanceof Error) return 'code' in value ? String(value.code) : `${value.name}: ${value.message}`
  if (value instanceof Uint8Array) return `new Uint8Array(${value.length})`
  if (value instanceof AbortSignal) return 'signal'
  if (value instanceof Map) return `new Map(${inner([...value])})`
  if (value instanceof Set) return `new Set(${inner([...value])})`
  if (Array.isArray(value)) return `[${some(value.map(inner), most)}]`
  if ('kind' in value && 'name' in value) return `${String(value.kind)} ${String(value.name)}`
  const fields = fieldsOf(value).flatMap(([name, field]) => (field === undefined ? [] : `${name}: ${inner(field)}`))
  return fields.length === 0 ? '{}' : `{ ${some(fields, most)} }`
}

/**
 * Lists the fields of an object. A field that cannot be read, such as a value that does not fit its schema, is replaced
 * by the error.
 */
export function fieldsOf(value: object): readonly (readonly [name: string, field: unknown])[] {
  return Object.keys(value).map((name) => {
    try {
      return [name, Reflect.get(value, name)]
    } catch (error) {
      return [name, error]
    }
  })
}

function showText(text: string): string {
  if (text.length <= LONGEST_TEXT) return JSON.stringify(text)
  return `${JSON.stringify(text.slice(0, 8))}… of ${text.length}`
}

function some(items: readonly string[], most: number): string {
  return items.length <= most ? items.join(', ') : `${items.slice(0, most).join(', ')}, … of ${items.length}`
}
