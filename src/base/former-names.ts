/** Keeps the former names of options working. docs/reference/durations.md lists them. */

import { argumentName, inheriting, invalidArgument, shown } from './argument.ts'
import { millisOf } from './duration.ts'

/** Returns the value of an option that may also be given under its former name. Refuses two different values. */
export function eitherName<Value>(name: string, value: Value, formerName: string, formerValue: Value): Value {
  if (value === undefined) return formerValue
  if (formerValue === undefined || formerValue === value || millisOf(formerValue) === millisOf(value)) return value
  const former = argumentName(formerName)
  throw invalidArgument(
    `${argumentName(name)} and its former name ${former} must not differ, got ${shown(value)} and ${shown(formerValue)}: remove ${former}`,
  )
}

/** Returns the options under their current names. `names` maps each former name to the current one. */
export function renamed<Options extends object>(options: Options, names: Readonly<Record<string, string>>): Options {
  // The check of the options reports a value that is no object.
  if (typeof options !== 'object' || options === null) return options
  let current = options as Readonly<Record<string, unknown>>
  for (const former in names) {
    if (!(former in current)) continue
    const name = names[former] as string
    const { [former]: value, ...others } = current
    current = inheriting(options, { ...others, [name]: eitherName(name, current[name], former, value) })
  }
  return current as Options
}
