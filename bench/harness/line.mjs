/** Formats a line of the bench's tables: two names, then figures. */

/** @param {(string | number)[]} cells */
export function line(cells) {
  return cells
    .map((cell, at) => (at < 2 ? String(cell).padEnd(at === 0 ? 12 : 22) : String(cell).padStart(10)))
    .join('')
}
