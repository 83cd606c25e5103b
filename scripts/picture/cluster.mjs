/** Runs three nodes for a picture of their console, and finds the browser that takes it. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const MAIN = fileURLToPath(new URL('../../bundle/cli/main.js', import.meta.url))
const BROWSERS = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']

export function findBrowser() {
  const folders = (process.env.PATH ?? '').split(delimiter)
  const path =
    process.env.CHROME_PATH ?? folders.flatMap((folder) => BROWSERS.map((name) => join(folder, name))).find(existsSync)
  if (path === undefined) throw new Error('install chromium, or set CHROME_PATH to a browser of its kind')
  return path
}

/** @param {(link: string, addresses: string[]) => Promise<void>} use gets the console's link and the nodes' addresses */
export async function withCluster(use) {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-picture-'))
  const dev = spawn(process.execPath, [MAIN, 'dev', '--json', '--data-dir', directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(dev, 'exit')
  try {
    /** @type {{ console: string, nodes: { address: string }[] }} */
    const ready = JSON.parse(await firstLine(dev))
    await use(
      ready.console,
      ready.nodes.map(({ address }) => address),
    )
  } finally {
    dev.kill('SIGTERM')
    await ended
    rmSync(directory, { recursive: true, force: true })
  }
}

/** @param {{ stdout: import('node:stream').Readable }} child */
export async function firstLine({ stdout }) {
  for await (const line of createInterface(stdout)) return line
  throw new Error('the process has ended before it was ready')
}
