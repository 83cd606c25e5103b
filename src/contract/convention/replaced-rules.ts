/** Warns, in the same words for every driver, that a definition has replaced the rules of another one. */

/**
 * Returns the text of the warning `RULES_REPLACED`.
 *
 * @param what such as `queue 'orders'`
 * @param changed the names of the rules that were different
 */
export function replacedRules(what: string, rules: object, changed: readonly string[]): string {
  const said = new Map<string, unknown>(Object.entries(rules))
  const now = changed.map((rule) => `${rule} ${JSON.stringify(said.get(rule)) ?? 'none'}`)
  return (
    `two definitions of ${what} differ, and this process has replaced the other one: ` +
    `its rules are now ${now.join(', ')}. Share one definition.`
  )
}
