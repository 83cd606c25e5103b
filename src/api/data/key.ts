/** Checks keys and ranges of keys, and finds the end of a prefix. */

import { argumentName, badArgument, invalidArgument, shown } from '../../base/argument.ts'
import { required } from '../../base/assert.ts'
import { TroupeError } from '../../base/error.ts'
import { SLOT_BYTES } from '../../base/key/hash-range.ts'
import { isDirectory, isHashRanged } from '../../base/key/ranged-name.ts'
import { isTenant, tenantOf } from '../../base/key/tenant.ts'
import { KEY_LIMIT_BYTES } from '../../base/limit.ts'
import type { KeyRange } from '../../contract/contract.ts'

const LAST_CODE_POINT = 0x10ffff

export function checkKey(key: string): void {
  if (key === '') throw badArgument('key', 'a string of at least 1 character', key)
  checkBound('key', key)
}

/** Checks a key of a map. In a map that is sharded by the directory, it begins with its tenant. */
export function checkKeyOf(map: string, key: string): void {
  checkKey(key)
  if (isHashRanged(map)) checkBound('key', key, KEY_LIMIT_BYTES - SLOT_BYTES)
  if (isDirectory(map) && tenantOf(key) === undefined)
    throw badArgument('key', "a tenant, a slash and any text, such as 'acme/cart-1'", key, {
      remedy: `'${map}' finds the shard of a key by its tenant`,
    })
}

export function checkTenant(tenant: string): void {
  checkBound('tenant', tenant)
  if (isTenant(tenant)) return
  const owner = tenantOf(tenant)
  const hint = owner === undefined ? {} : { remedy: `the keys of '${tenant}' belong to the tenant '${owner}'` }
  throw badArgument('tenant', "the beginning of a key up to the first slash, such as 'acme'", tenant, hint)
}

/** Refuses the value undefined, which a reader could not tell from an absent key. */
export function checkValue(key: string, value: unknown): void {
  if (value !== undefined) return
  throw invalidArgument(`the value of ${shown(key)} must not be undefined: use null, or delete the key`)
}

/** Checks a string that may be empty but otherwise has the limits of a key, such as the bound of a range. */
export function checkBound(what: string, bound: string, limit: number = KEY_LIMIT_BYTES): void {
  if (typeof bound !== 'string') throw badArgument(what, 'a string', bound)
  const bytes = utf8Length(bound)
  if (bytes === undefined) throw malformedText(what, bound)
  if (bytes > limit)
    throw new TroupeError('TOO_LARGE', `${argumentName(what)} must have at most ${limit} bytes, got ${bytes}`)
}

export function malformedText(what: string, text: string): TroupeError {
  return badArgument(what, 'well-formed Unicode', text, { remedy: 'UTF-8 cannot encode half a surrogate pair' })
}

/** Whether UTF-8 can encode the text. */
export function isWellFormed(text: string): boolean {
  return utf8Length(text) !== undefined
}

/** The smallest key that is greater than all keys with this prefix; `''` if there is none. */
export function endOfPrefix(prefix: string): string {
  const points = Array.from(prefix)
  for (let last = points.pop(); last !== undefined; last = points.pop()) {
    const point = required(last.codePointAt(0), 'a code point')
    if (point === LAST_CODE_POINT) continue
    // Surrogates are no characters, so U+E000 follows U+D7FF.
    const end = points.join('') + String.fromCodePoint(point === 0xd7ff ? 0xe000 : point + 1)
    // The next character can need one more byte, for which no key has room.
    if (utf8Length(end) !== KEY_LIMIT_BYTES + 1) return end
  }
  return ''
}

/** The length of the text in UTF-8; undefined if it contains half a surrogate pair. */
function utf8Length(text: string): number | undefined {
  let bytes = text.length
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at)
    if (unit < 0x80) continue
    bytes += unit < 0x800 ? 1 : 2
    if (unit < 0xd800 || unit >= 0xe000) continue
    const low = text.charCodeAt(at + 1)
    if (unit >= 0xdc00 || !(low >= 0xdc00 && low < 0xe000)) return undefined
    // Skips the second half of a surrogate pair. The pair takes four bytes: `text.length` counts two of them, the line
    // above two.
    at++
  }
  return bytes
}

const EVERYTHING: KeyRange = { from: '', until: '' }

/** Turns the options of a scan or watch into a range of keys. */
export function rangeOf(prefix: string | undefined, from: string | undefined, until: string | undefined): KeyRange {
  if (prefix === undefined) {
    if (from === undefined && until === undefined) return EVERYTHING
    checkBound('from', from ?? '')
    checkBound('until', until ?? '')
    return { from: from ?? '', until: until ?? '' }
  }
  if (from !== undefined || until !== undefined) {
    throw invalidArgument(
      '`prefix` cannot be combined with `from` or `until`: leave out `prefix`, or both of the others',
    )
  }
  checkBound('prefix', prefix)
  return { from: prefix, until: endOfPrefix(prefix) }
}
