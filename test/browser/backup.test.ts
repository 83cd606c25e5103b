import { expect, onTestFinished, test } from 'vitest'
import { scratch, startNode } from '../process/automatic-backup.ts'
import { troupe } from '../process/os-process.ts'
import { browserPath, launchBrowser } from './site.ts'

test.skipIf(browserPath === undefined)('the overview shows the age of the last good backup', async () => {
  const { http, connect } = await startNode(scratch())
  const browser = await launchBrowser()
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  await page.goto(`${http}/#token=${(await troupe(['token'], connect)).stdout.trim()}`)
  await expect.poll(() => page.getByRole('table', { name: 'Backups' }).textContent()).toMatch(/\d\s*\w+ old/)
})
