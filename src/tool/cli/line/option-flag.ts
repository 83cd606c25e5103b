/** Turns options of `open` into options of the command line. */

import { OPTIONS, type OptionName } from '../../../api/runtime/option-table.ts'
import type { Flag } from './command-line.ts'

/** Describes an option by its first sentence in the reference. */
export function flagOf(name: OptionName, fallback: string = OPTIONS[name].default): Flag {
  const { meaning, type } = OPTIONS[name]
  const [sentence = meaning] = meaning.split(/(?<=\w\.) (?=[A-Z])/)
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
