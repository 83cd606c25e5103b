/** Draws pages on the terminal of this process. */

import { visible } from './text.ts'

/** A whole terminal, on which a command draws pages. */
export interface Screen {
  /**
   * Shows pages instead of the present content of the terminal, until `close`. `stop` is called when the user presses
   * `q` or Ctrl-C.
   */
  open(stop: () => void): void
  /** Replaces the page on the screen. Lines that have no room are left out. */
  draw(lines: readonly string[]): void
  close(): void
}

/** Switches the terminal to a second page, so that the first one is as before at the end, and hides the cursor. */
const ENTER = '\u001b[?1049h\u001b[?25l'
const LEAVE = '\u001b[?25h\u001b[?1049l'
const HOME = '\u001b[H'
const CLEAR_LINE = '\u001b[K'
const CLEAR_BELOW = '\u001b[J'
const STOP_KEYS = ['q', 'Q', '\u0003']

export class TerminalScreen implements Screen {
  readonly #stop: { call: () => void } = { call: () => {} }
  readonly #pressed = (keys: Buffer): void => {
    if (STOP_KEYS.some((key) => keys.toString().includes(key))) this.#stop.call()
  }

  open(stop: () => void): void {
    this.#stop.call = stop
    process.stdout.write(ENTER)
    if (!process.stdin.isTTY) return
    process.stdin.setRawMode(true)
    process.stdin.on('data', this.#pressed)
  }

  draw(lines: readonly string[]): void {
    const page = lines.slice(0, process.stdout.rows - 1).map((line) => `${visible(line)}${CLEAR_LINE}\n`)
    process.stdout.write(`${HOME}${page.join('')}${CLEAR_BELOW}`)
  }

  close(): void {
    process.stdout.write(LEAVE)
    if (!process.stdin.isTTY) return
    process.stdin.off('data', this.#pressed)
    process.stdin.setRawMode(false)
    process.stdin.pause()
  }
}
