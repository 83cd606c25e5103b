/** Turns costs into ratios and growths, marks the worst rows, and prints the table in Markdown. */

/** A row is slow below this ratio to its plain program. */
const LEAST_RATIO = 0.5
/** A row grows too fast above this factor, unless the cost of its plain program grows likewise. */
const MOST_GROWTH = 1.5
const HEAD = [
  'row',
  'unit',
  'n',
  'plain program',
  'µs at n',
  'at 10n',
  'ratio at n',
  'at 10n',
  'growth',
  'plain',
  'mark',
]

/** @typedef {ReturnType<typeof judge>} Judged */

/**
 * A ratio is the plain program's cost divided by ours. A growth is the cost of one unit at 10n, divided by that at n.
 * @param {Omit<import('./row.d.ts').Row, 'ours' | 'plain'>} row
 * @param {import('./row.d.ts').Costs} costs
 */
export function judge({ name, unit, size, beside }, { ours, plain }) {
  const ratios = [plain[0] / ours[0], plain[1] / ours[1]]
  const [growth, plainGrowth] = [ours[1] / ours[0], plain[1] / plain[0]]
  const gaps = { slow: LEAST_RATIO / Math.min(...ratios), grows: growth / Math.max(1, plainGrowth) / MOST_GROWTH }
  const marks = Object.entries(gaps).flatMap(([mark, gap]) => (gap > 1 ? mark : []))
  const gap = Math.max(gaps.slow, gaps.grows)
  return { row: name, unit, size, beside, micros: ours, plainMicros: plain, ratios, growth, plainGrowth, marks, gap }
}

/** @param {readonly (Judged | { row: string, problem: string | undefined })[]} results */
export function tableOf(results) {
  const judged = results.filter((result) => 'gap' in result)
  const lines = [HEAD, ...judged.map(cellsOf)]
  const widths = HEAD.map((_, at) => Math.max(...lines.map((cells) => cells[at]?.length ?? 0)))
  const rule = widths.map((width) => '-'.repeat(width))
  const table = lines
    .toSpliced(1, 0, rule)
    .map((cells) => `| ${cells.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(' | ')} |`)
  const worst = judged.filter(({ marks }) => marks.length > 0).sort((one, other) => other.gap - one.gap)
  const missing = results.filter((result) => 'problem' in result)
  return [...table, '', ...listOf('Worst first', worst), ...listOf('Not measured', missing)].join('\n')
}

/** @param {Judged} result */
function cellsOf({ row, unit, size: [n, what], beside, micros, ratios, growth, plainGrowth, marks }) {
  const figures = [...micros, ...ratios, growth, plainGrowth].map(digits)
  return [row, unit, `${digits(n)} ${what}`, beside, ...figures, marks.join(', ')]
}

/** @param {number} figure */
function digits(figure) {
  return figure.toLocaleString('en', { maximumSignificantDigits: figure < 10 ? 2 : 3 })
}

/**
 * @param {string} title
 * @param {readonly { row: string }[]} results
 */
function listOf(title, results) {
  return results.length === 0 ? [] : [`${title}: ${results.map(({ row }) => row).join(', ')}`]
}
