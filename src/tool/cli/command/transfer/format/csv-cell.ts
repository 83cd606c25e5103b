/** The cells of exported CSV, which a spreadsheet must not take for formulas. */

/** The columns that hold the members of values begin with this. */
export const MEMBER_PREFIX = 'value.'
/** Excel has this many columns. */
export const MOST_COLUMNS = 16_384

/**
 * Matches the places in a text at which a formula could begin. A spreadsheet that expects semicolons ignores the quotes of
 * later columns, so it also begins a cell after each semicolon and line end. Apostrophes there need one more to stay.
 */
const FORMULA =
  /^(?='*[\t\r\n])|(?<=^|[;\r\n])(?='*["\t\v\f \u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff]*[=+\-@＝＋－＠])/g
const GUARD = new RegExp(`(?:${FORMULA.source})'`, 'g')

export function csvCell(value: string | number | boolean | undefined): string {
  if (typeof value !== 'string') return String(value ?? '')
  return `"${value.replaceAll(FORMULA, "'").replaceAll('"', '""')}"`
}

/** Removes the apostrophes that an export has put into a text. */
export function unguarded(cell: string): string {
  return cell.replaceAll(GUARD, '')
}
