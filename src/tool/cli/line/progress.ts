/** Shows how far a long command has come: as a bar in a terminal, and as a line now and then in a log. */

import { elapsed, visible } from '../terminal/text.ts'
import type { Printer } from './result.ts'

/** The finished part of some work. Without a total, the progress has no bar. */
export interface Share {
  readonly done: number
  readonly total: number | undefined
}

export type Report = (text: string, share?: Share) => void

const BAR_WIDTH = 20
const DRAW_MS = 200
/** An estimate from less time than this jumps too much. */
const ESTIMATE_AFTER_MS = 2000

/**
 * Returns a function that reports progress on standard error.
 *
 * @param logEveryMs the least distance of the lines if standard error is no terminal; by default it gets none
 */
export function progressReporter(printer: Printer, logEveryMs: number = Number.POSITIVE_INFINITY): Report {
  const everyMs = printer.drawsProgress ? DRAW_MS : logEveryMs
  let reportAt = Date.now() + (printer.drawsProgress ? 0 : everyMs)
  let first = { at: 0, done: Number.POSITIVE_INFINITY }
  return (text, { done, total } = { done: 0, total: undefined }) => {
    const now = Date.now()
    // A count that falls belongs to a new phase, which has its own speed.
    if (done <= first.done) first = { at: now, done }
    if (now < reportAt) return
    reportAt = now + everyMs
    if (total === undefined || total === 0) return printer.printProgress(visible(text))
    const spentMs = now - first.at
    const leftMs = spentMs < ESTIMATE_AFTER_MS ? 0 : (spentMs / (done - first.done)) * (total - done)
    const left = leftMs < 1000 ? '' : `, ${elapsed(Math.round(leftMs / 1000) * 1000)} left`
    printer.printProgress(`${bar(Math.min(1, done / total))}  ${visible(text)}${left}`)
  }
}

function bar(part: number): string {
  const filled = '#'.repeat(Math.floor(part * BAR_WIDTH)).padEnd(BAR_WIDTH, '-')
  return `[${filled}] ${String(Math.floor(part * 100)).padStart(3)}%`
}
