/** Turns options of `open` and fields of operations into options of the command line. */

import { OPTIONS, type OptionName } from '../../../api/runtime/option-table.ts'
import { defined } from '../../../base/argument.ts'
import type { Fields } from '../../operation/field.ts'
import { show } from '../terminal/text.ts'
import type { Flag, Flags } from './command-line.ts'

/** Describes an option by its first sentence in the reference, and by those that explain its choices. */
export function flagOf(name: OptionName, fallback: string = OPTIONS[name].default): Flag {
  const { meaning, type } = OPTIONS[name]
  const [sentence = meaning] = meaning.split(/(?<=\w\.) (?!With ')(?=[A-Z])/)
  return { value: placeholder(type), help: `${sentence} Default: ${fallback.replaceAll(/`|'(\w+)'/g, '$1')}.` }
}

/**
 * Returns the placeholder of an option for the type of its value: turns `'disk' | 'os'` into `disk|os`, numbers into
 * `N`, and other types into capitals.
 */
function placeholder(type: string): string {
  if (type.includes("'")) return type.replaceAll(/[' ]/g, '')
  if (type.startsWith('duration')) return 'DURATION'
  return /^(integer|number)/.test(type) ? 'N' : type.toUpperCase()
}

/** Returns the name of an option on the command line: turns `dataDir` into `data-dir`. */
export function flagName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

/** Describes fields in the style of a help page: in lower case, with semicolons, and with `--` before their names. */
export function flagsOf(fields: Fields): Flags {
  const flags = Object.entries(fields).map(([name, { help, placeholder: value, schema, isRequired }]) => {
    const clauses = help
      .slice(0, -1)
      .split('. ')
      .map((sentence) => sentence.charAt(0).toLowerCase() + sentence.slice(1))
    if (value === 'TIME') clauses[0] += ', such as 2031-12-24T18:00Z'
    if (value !== undefined && schema.default !== undefined) clauses.push(`default: ${show(schema.default)}`)
    const text = clauses
      .join('; ')
      .replace(/`(\w+)`/g, (code, other: string) => (other in fields ? `--${other}` : code))
    return [name, { ...defined({ value }), help: isRequired ? `${text} (required)` : text }]
  })
  return Object.fromEntries(flags)
}
