/** The steps of a user on a page of the console. */

import type { Locator, Page } from 'playwright-core'

/** A limit that ends tests which would otherwise wait for ever. */
export const TIMEOUT_MS = 180_000

export async function go(page: Page, place: string): Promise<void> {
  await page.goto(new URL(`#/${place}`, page.url()).href)
}

export async function seen(page: Page, text: string | RegExp): Promise<void> {
  await page.getByText(text).first().waitFor({ timeout: TIMEOUT_MS })
}

export async function gone(page: Page, text: string | RegExp): Promise<void> {
  await page.getByText(text).first().waitFor({ timeout: TIMEOUT_MS, state: 'detached' })
}

/** The last button with this name, which is that of a dialog if one is open. */
export function button(page: Page, name: string): Locator {
  return page.getByRole('button', { name, exact: true }).last()
}

export async function press(page: Page, name: string): Promise<void> {
  await button(page, name).click({ timeout: TIMEOUT_MS })
}

export function focused(page: Page): Promise<string | undefined> {
  return page.evaluate('document.activeElement?.textContent')
}

export async function tabTo(page: Page, text: string): Promise<void> {
  for (let presses = 0; (await focused(page)) !== text; presses++) {
    if (presses === 60) throw new Error(`the key Tab does not reach '${text}'`)
    await page.keyboard.press('Tab')
  }
}

/** Lets the server carry out the next change on this route, and cuts its answer. */
export async function loseAnswer(page: Page, path: string): Promise<void> {
  let isLost = false
  await page.route(
    ({ pathname }) => pathname.endsWith(`/api/${path}`),
    async (route) => {
      if (isLost || route.request().method() === 'GET') return route.fallback()
      isLost = true
      await route.fetch()
      await route.abort('connectionreset')
    },
  )
}
