/** Translates the names of queues for SQS, which allows fewer characters than Troupe. */

import { TroupeError } from '../../base/error.ts'

const MOST_CHARACTERS = 80
const FIFO = '.fifo'
/** The end of the name of a queue for the dead letters of another queue. */
const DEAD = '-dead'

/**
 * Returns the name of a queue in SQS. Other characters than letters, digits, `-` and `_` are spelt as numbers: `a.b` is
 * `a_x2E_b`.
 */
export function sqsName(name: string, isFifo: boolean): string {
  const spelt = name.replace(/[^\w-]|_(?=x[0-9A-F]{2})/g, (character) => {
    const code = character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')
    return `_x${code}_`
  })
  const full = spelt + (isFifo ? FIFO : '')
  const most = MOST_CHARACTERS - DEAD.length
  if (full.length <= most) return full
  throw new TroupeError(
    'TOO_LARGE',
    `the name of a queue must have at most ${most} characters in SQS, got ${full.length} in '${full}': choose a shorter name`,
  )
}

/** Returns the name in Troupe of a queue that has this name in SQS. */
export function troupeName(name: string): string {
  return name
    .replace(/\.fifo$/, '')
    .replace(/_x([0-9A-F]{2})_/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)))
}

export function deadName(name: string): string {
  return name.endsWith(FIFO) ? name.slice(0, -FIFO.length) + DEAD + FIFO : name + DEAD
}
