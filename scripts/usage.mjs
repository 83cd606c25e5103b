/** Parses the options of a script, and prints the first comment of the script as its usage. */

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

/**
 * Returns the options that the script was given. Prints the usage and ends the process for `--help` and wrong options.
 *
 * @template {NonNullable<import('node:util').ParseArgsConfig['options']>} Options
 * @param {string} script its `import.meta.url`
 * @param {Options} options
 */
export function readOptions(script, options) {
  return readArguments(script, options, false).values
}

/**
 * The same for a script that also takes words without a name.
 *
 * @template {NonNullable<import('node:util').ParseArgsConfig['options']>} Options
 * @param {string} script its `import.meta.url`
 * @param {Options} options
 * @param {boolean} [allowPositionals]
 */
export function readArguments(script, options, allowPositionals = true) {
  if (process.argv.slice(2).some((word) => word === '--help' || word === '-h')) {
    console.log(usageOf(script))
    process.exit(0)
  }
  try {
    return parseArgs({ options, allowPositionals })
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n\n${usageOf(script)}`)
    process.exit(2)
  }
}

/** @param {string} script its URL */
export function usageOf(script) {
  const text = readFileSync(fileURLToPath(script), 'utf8')
  const comment = text.slice(text.indexOf('/**') + 3, text.indexOf('*/'))
  return comment.replaceAll(/^ \* ?/gm, '').trim()
}
