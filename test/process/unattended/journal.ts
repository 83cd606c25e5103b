/** Writes the events, the failed requests and the output of all replicas into one file, which only a success deletes. */

import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { OsProcess } from '../os-process.ts'

const COPY_MS = 100

export class Journal {
  readonly #file = join(mkdtempSync(join(tmpdir(), 'troupe-unattended-')), 'journal.log')

  constructor() {
    this.announce(`the journal is ${this.#file}`)
    onTestFinished(({ task }) => {
      if (task.result?.state !== 'fail') rmSync(dirname(this.#file), { recursive: true })
    })
  }

  /** Each line gets the true time, because a replica may have a wrong one. */
  note(line: string): void {
    appendFileSync(this.#file, `${new Date().toISOString()} ${line}\n`)
  }

  announce(line: string): void {
    this.note(`== ${line}`)
    console.log(`${new Date().toISOString()} ${line}`)
  }

  /** Copies the output of a process until it ends. */
  async follow(name: string, child: OsProcess): Promise<void> {
    const copied = { stdout: 0, stderr: 0 }
    do {
      await Promise.race([sleep(COPY_MS), child.ended])
      for (const stream of ['stdout', 'stderr'] as const) {
        for (const line of child[stream].slice(copied[stream]).split('\n')) if (line) this.note(`${name} ${line}`)
        copied[stream] = child[stream].length
      }
    } while (child.isRunning)
    const { code, signal } = await child.ended
    this.note(`${name} has ended with ${signal ?? code}`)
  }
}
