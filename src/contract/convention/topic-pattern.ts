/** Compares the names of topics with patterns, equally for all drivers. */

import { NAMESPACE_MARK } from './namespace.ts'

/**
 * Whether a pattern matches: `*` stands for one part between dots, `>` at the end for one or more. A pattern matches only
 * topics of its own namespace.
 */
export function matchesPattern(pattern: string, name: string): boolean {
  const [own, other] = [pattern, name].map((each) => each.indexOf(NAMESPACE_MARK) + 1)
  if (pattern.slice(0, own) !== name.slice(0, other)) return false
  const [wanted, parts] = [pattern.slice(own).split('.'), name.slice(other).split('.')]
  const rest = wanted.indexOf('>')
  if (rest < 0 ? wanted.length !== parts.length : parts.length <= rest) return false
  return wanted.slice(0, rest < 0 ? wanted.length : rest).every((part, at) => part === '*' || part === parts[at])
}
