/** Splits the address of an engine into its parts. No error quotes the address, because it may contain a password. */

import { readFileSync } from 'node:fs'
import { invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { markedEncoding } from '../../../base/value/encoding.ts'
import { withHome } from '../../../platform/system/variables.ts'

export interface EngineAddress {
  /** The part before `://`, in lower case. */
  readonly scheme: string
  /** The part before the hosts as it was written, such as `app:secret@`; empty if there is none. */
  readonly login: string
  /** Each host with its port, if it has one. */
  readonly hosts: readonly string[]
  /** Empty, or the path with its first slash. */
  readonly path: string
  /** The parameters of the query as they were written, such as `schema=shop`. */
  readonly parameters: readonly string[]
}

const ADDRESS = /^([a-z]+):\/\/([^/?#]*@)?([^/?#@]*)(\/[^?#@]*)?(?:\?([^#]*))?$/i
const HOST = /^(?:\[[\da-f:.]+\]|[\w.%-]+)(?::\d{1,5})?$/i
const PARAMETER = /^[a-z]\w*(?:\.[a-z]\w*)*=@?[^@]*$/i
/** The options that are always texts, and whose values no error shows. */
const PRIVATE = /(?:user(?:name)?|password|passphrase|token|secret\w*|credentials|key(?:id)?)$/i

export function parseEngineAddress(url: string): EngineAddress {
  const [, scheme, login = '', named = '', path = '', query = ''] = ADDRESS.exec(url) ?? []
  const hosts = named === '' ? [] : named.split(',')
  const parameters = query.split('&').filter((parameter) => parameter !== '')
  const isValid = hosts.every((host) => HOST.test(host)) && parameters.every((each) => PARAMETER.test(each))
  if (scheme === undefined || !isValid) throw malformed()
  decoded(url)
  return { scheme: scheme.toLowerCase(), login, hosts, path, parameters }
}

function malformed(): TroupeError {
  return new TroupeError(
    'ADDRESS_INVALID',
    "the address of an engine must have the form 'postgres://user:password@host:5432/database?option=value': in a password or a value, write / ? # @ & % as %2F %3F %23 %40 %26 %25",
  )
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw malformed()
  }
}

/** Returns the user and the password of an address, as far as it has them. */
export function loginOf({ login }: EngineAddress): { readonly username?: string; readonly password?: string } {
  const [username = '', password = ''] = login.slice(0, -1).split(/:(.*)/s).map(decoded)
  return { ...(username !== '' && { username }), ...(password !== '' && { password }) }
}

/**
 * Turns parameters into the options of a driver. A name with dots, such as `tls.ca`, sets a part of an option. The
 * driver checks names and values.
 */
export function optionsOf(parameters: readonly string[]): Record<string, unknown> {
  const options: Record<string, unknown> = {}
  for (const parameter of parameters) {
    const [name = '', text = ''] = parameter.split(/=(.*)/s)
    const path = name.split('.')
    const last = path.pop() ?? ''
    const parent = path.reduce(partOf, options)
    if (Object.hasOwn(parent, last)) throw invalidArgument(`the address sets \`${name}\` twice: leave one out`)
    parent[last] = readValue(name, text)
  }
  return options
}

function partOf(options: Record<string, unknown>, name: string): Record<string, unknown> {
  const part = Object.hasOwn(options, name) ? options[name] : {}
  if (typeof part !== 'object') throw invalidArgument(`the address sets \`${name}\` and a part of it: leave one out`)
  options[name] = part
  return part as Record<string, unknown>
}

/** Reads `@FILE`, `true`, `false`, `{}` and integers. All else is a text, and so is a value in double quotes. */
function readValue(name: string, written: string): unknown {
  const text = decoded(written)
  if (written.startsWith('@')) return contentOf(name, text.slice(1))
  if (PRIVATE.test(name)) return text
  return /^(?:true|false|\{\}|0|[1-9]\d{0,14}|"[^"\\\p{Cc}]*")$/u.test(text) ? JSON.parse(text) : text
}

function contentOf(name: string, file: string): string {
  try {
    const bytes = readFileSync(withHome(file))
    return new TextDecoder(markedEncoding(bytes)).decode(bytes).replace(/(\r?\n)+$/, '')
  } catch (error) {
    const what = PRIVATE.test(name) ? 'the file' : `the file ${file}`
    const { code } = error as NodeJS.ErrnoException
    throw invalidArgument(`cannot read ${what} of \`${name}\` (${code}): correct its path, or write a real @ as %40`)
  }
}
