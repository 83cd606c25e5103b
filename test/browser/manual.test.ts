import { execFile, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { blocks, filesBelow, textOf } from '../guide/blocks.ts'
import { root } from '../process/os-process.ts'
import { browserPath, launchBrowser } from './site.ts'

/** Each question, and the guide that answers it. */
const QUESTIONS = [
  ['How do I install Troupe?', 'start/quick-start'],
  ['What is a shard?', 'start/concepts'],
  ['How do I write unit tests?', 'start/testing'],
  ['Does it work with Next.js?', 'start/frameworks'],
  ['How do I retry a failed job?', 'messages/retries'],
  ['How do I delay a job?', 'messages/queues'],
  ['How do I run a cron job?', 'messages/schedules'],
  ['pub/sub', 'messages/topics'],
  ['How do I migrate from BullMQ?', 'messages/from-bullmq'],
  ['How do I make a key expire?', 'data/expiry-and-counters'],
  ['distributed lock', 'data/locks-and-elections'],
  ['What happens in a network partition?', 'data/network-partitions'],
  ['How do I restart a crashed actor?', 'actors/supervision'],
  ['How can a workflow wait for an approval?', 'workflows/workflows'],
  ['saga compensation', 'workflows/sagas'],
  ['How do I store Express sessions?', 'frameworks/sessions'],
  ['How do I restore a backup?', 'operate/backup'],
  ['How do I replace a dead node?', 'operate/members'],
  ['Prometheus metrics', 'operate/observability'],
  ['Can I use Postgres?', 'engines/postgres'],
] as const

/** Questions in users' words, and the section that must come first. `site/questions.md` has model-labelled ones. */
const FIRST_HITS = [
  ['why is my job not being processed', 'guide/messages/troubleshooting#my-job-is-not-being-processed'],
  ['job runs twice', 'guide/messages/troubleshooting#my-job-runs-twice'],
  ...Array.from(textOf('site/questions.md').matchAll(/^\| \[(.+)\]\(.+ `(.+)` \| yes/gm), (row) => row.slice(1)),
]

const PHONE = { viewport: { width: 375, height: 700 } }
const GUIDES = filesBelow('docs/guide')

function pathOf(document: string): string {
  return document.replace('docs/', '').replace('README.md', '').replace('.md', '.html')
}

describe.skipIf(browserPath === undefined)('the site of the manual', () => {
  let browser: Browser
  let address: string

  // The site lies under a path, where a link that ignores the path fails.
  beforeAll(async () => {
    const env = { ...process.env, NODE_ENV: 'production' }
    const words = ['run', 'docs', '--', '--serve', '--base', '/manual/']
    const server = spawn('npm', words, { cwd: root, env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] })
    address = await new Promise((resolve, reject) => {
      server.on('exit', (code) => reject(new Error(`npm run docs has ended with code ${code}`)))
      createInterface(server.stdout).on('line', (line) => line.match(/http:\/\/127\S+/)?.forEach(resolve))
    })
    return () => void process.kill(-Number(server.pid))
  }, 1_200_000)

  beforeAll(async () => {
    browser = await launchBrowser()
    return () => browser.close()
  })

  /** Opens a page. The test fails if a script does, or if the page asks for anything outside the site. */
  async function visit(path: string, options: BrowserContextOptions = {}): Promise<Page> {
    const page = await browser.newPage(options)
    const faults: string[] = []
    page.setDefaultTimeout(120_000)
    page.on('pageerror', ({ message }) => faults.push(message))
    page.on('request', (request) => request.url().startsWith(address) || faults.push(request.url()))
    onTestFinished(async () => {
      await page.close()
      expect(faults).toEqual([])
    })
    await page.goto(address + path)
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined')
    return page
  }

  test('each link leads to a page and its heading, and links lead to each page of docs/', async () => {
    const page = await visit('')
    const links = new Map([[address, 'the start']])
    const found = new Set<string>()
    for (const [link] of links) {
      const [url = ''] = link.split('#')
      if (found.has(url) || !url.startsWith(new URL(address).origin)) continue
      const { places, targets } = await page.evaluate<{ places: string[]; targets: string[] }>(`(async (url) => {
        const response = await fetch(url)
        const html = new DOMParser().parseFromString(await response.text(), 'text/html')
        const all = (name) => Array.from(html.body.querySelectorAll('[' + name + ']'), (each) => each.getAttribute(name))
        const resolve = (links) => response.ok ? links.map((link) => new URL(link, url).href) : []
        return { places: resolve([url, ...all('id').map((id) => '#' + id)]), targets: resolve([...all('href'), ...all('src')]) }
      })(${JSON.stringify(url)})`)
      for (const place of places) found.add(place)
      for (const target of targets) links.set(target, url)
    }
    expect([...links].filter(([link]) => link.startsWith(new URL(address).origin) && !found.has(link))).toEqual([])
    const documents = filesBelow('docs').filter((file) => /^docs\/.+\/.+\.md$/.test(file))
    expect(documents.filter((document) => !found.has(address + pathOf(document)))).toEqual([])
  })

  test('the search has the right guide among its first three results for each question', async () => {
    const page = await visit('guide/')
    await page.getByRole('button', { name: 'Search' }).click()
    const [input, results] = [page.locator('#localsearch-input'), page.locator('a.result')]
    for (const [question, guide] of QUESTIONS) {
      await input.fill(question)
      await results.first().waitFor()
      const links = await Promise.all((await results.all()).slice(0, 3).map((result) => result.getAttribute('href')))
      expect.soft(links.map((link) => link?.split('#')[0])).toContain(`/manual/guide/${guide}.html`)
      await page.locator('a.result .excerpt').first().waitFor()
      await input.clear()
      await results.first().waitFor({ state: 'detached' })
    }
  })

  test("the first result answers questions in users' words", async () => {
    const page = await visit('guide/')
    await page.getByRole('button', { name: 'Search' }).click()
    const [input, first] = [page.locator('#localsearch-input'), page.locator('a.result').first()]
    for (const [question = '', section = ''] of FIRST_HITS) {
      await input.fill(question)
      expect.soft(await first.getAttribute('href')).toBe(`/manual/${section.replace('#', '.html#')}`)
      await page.locator('a.result .excerpt').first().waitFor()
      await input.clear()
      await first.waitFor({ state: 'detached' })
    }
  })

  test('the search for an error code leads to its row in the reference', async () => {
    const page = await visit('guide/')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill('NO_QUORUM')
    await page.locator('a.result[href$="errors.html#no_quorum"]').click()
    expect(await page.locator('tr#no_quorum').textContent()).toContain('majority')
  })

  test('no guide is wider than a phone, and each diagram is drawn', async () => {
    const page = await visit('', PHONE)
    const wide = []
    for (const guide of GUIDES) {
      await page.goto(address + pathOf(guide))
      await page.waitForFunction(
        `document.querySelectorAll('.diagram > svg').length === ${blocks(guide, 'mermaid').length}`,
      )
      if (await page.evaluate('document.documentElement.scrollWidth > innerWidth')) wide.push(guide)
    }
    expect(wide).toEqual([])
  })

  test('on a phone, the menu opens the sidebar', async () => {
    const page = await visit('guide/', PHONE)
    await page.getByRole('button', { name: 'Menu' }).click()
    await page.locator('.VPSidebar').getByRole('link', { name: 'Concepts' }).click()
    await page.getByRole('heading', { level: 1, name: 'Concepts' }).waitFor()
    expect(page.url()).toBe(`${address}guide/start/concepts.html`)
  })

  test('the site follows a dark system, and a switch makes it light', async () => {
    const page = await visit('guide/', { colorScheme: 'dark' })
    const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor')
    expect(await background()).toBe('rgb(27, 27, 31)')
    await page.getByRole('switch').first().click()
    await expect.poll(background, { timeout: 120_000 }).toBe('rgb(255, 255, 255)')
  })

  test('llms.txt leads to the Markdown of each guide', async () => {
    const textAt = async (path: string) => (await fetch(address + path)).text()
    const paths = Array.from((await textAt('llms.txt')).matchAll(/\]\((.+?)\)/g), ([, path = '']) => path)
    expect(paths).toEqual(expect.arrayContaining(GUIDES.map((guide) => guide.replace('docs/', ''))))
    for (const path of paths) expect(await textAt(path)).toMatch(/^# /m)
  })

  // `npm run check` cannot do this without the site's packages.
  test('the code of the site passes the type checker', async () => {
    const compiler = join(root, 'node_modules/@typescript/native/bin/tsc')
    const run = promisify(execFile)(process.execPath, [compiler, '-p', join(root, 'site')])
    expect(
      await run.then(
        () => '',
        ({ message, stdout }) => message + stdout,
      ),
    ).toBe('')
  })
})
