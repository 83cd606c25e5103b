/** A cluster of processes that serve the console, and a browser that looks at it. */

import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { ProcessCluster } from '../process/cluster.ts'
import { freePorts, troupe } from '../process/os-process.ts'
import { TIMEOUT_MS } from './steps.ts'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']

/** The browser that `CHROME_PATH` names, or the first one on the path; undefined without one. */
export const browserPath: string | undefined = process.env.CHROME_PATH ?? findBrowser()

if (browserPath === undefined) {
  console.warn('The tests of the console are skipped: install chromium, or set CHROME_PATH to a browser of its kind.')
}

/** A name of another site, which the browser of the tests resolves to this machine. */
export const REBOUND = 'rebound.example'

export function launchBrowser(): Promise<Browser> {
  const args = [`--host-resolver-rules=MAP ${REBOUND} 127.0.0.1`, ...(process.getuid?.() === 0 ? ['--no-sandbox'] : [])]
  return chromium.launch({ executablePath: browserPath ?? '', args })
}

/**
 * Loads the console anew at a place. `goto` and `reload` cannot do that: `goto` also returns when the page changes its
 * own address, and `reload` then cancels the navigation.
 */
export async function load(page: Page, place: string): Promise<void> {
  const url = new URL(`#/${place}`, page.url())
  await page.goto('about:blank')
  await page.goto(url.href)
}

export class Site {
  readonly cluster: ProcessCluster
  readonly token: string
  readonly #ports: readonly number[]
  readonly #browser: Browser

  private constructor(parts: Pick<Site, 'cluster' | 'token'>, ports: readonly number[], browser: Browser) {
    this.cluster = parts.cluster
    this.token = parts.token
    this.#ports = ports
    this.#browser = browser
  }

  static async open(size = 3): Promise<Site> {
    const ports = await freePorts(size)
    const [browser, cluster] = await Promise.all([
      launchBrowser(),
      ProcessCluster.start({
        size,
        environmentOf: (name) => ({ TROUPE_HTTP: `127.0.0.1:${ports[Number(name.slice(1)) - 1]}` }),
      }),
    ])
    const { stdout } = await troupe(['token'])
    return new Site({ cluster, token: stdout.trim() }, ports, browser)
  }

  /** Makes a token with only these grants. */
  tokenWith(...grants: readonly string[]): Promise<string> {
    return this.tokenBy(...grants.flatMap((grant) => ['--grant', grant]))
  }

  /** Makes a token with these options of `troupe token`. */
  async tokenBy(...options: readonly string[]): Promise<string> {
    return (await troupe(['token', ...options])).stdout.trim()
  }

  /** The address of the console on this node. */
  urlOf(name: string): string {
    return `http://127.0.0.1:${this.#ports[this.cluster.names.indexOf(name)]}/`
  }

  /** Opens the link that a node prints, then a place in the console such as `queues?sort=waiting`. */
  async visit(place = 'overview', url: string = this.urlOf('n1')): Promise<Page> {
    const context = await this.#browser.newContext({ timezoneId: 'Asia/Tokyo' })
    context.setDefaultTimeout(TIMEOUT_MS)
    const page = await context.newPage()
    await page.goto(`${url}#token=${encodeURIComponent(this.token)}`)
    // Use the address that the page has now, because behind a proxy the page corrects it.
    await page.goto(new URL(`#/${place}`, page.url()).href)
    return page
  }

  async close(): Promise<void> {
    await this.#browser.close()
    await this.cluster.close()
  }
}

function findBrowser(): string | undefined {
  const folders = (process.env.PATH ?? '').split(delimiter)
  return folders.flatMap((folder) => NAMES.map((name) => join(folder, name))).find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}
