import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { root } from '../process/os-process.ts'

test('the page, scripts, styles and Latin fonts of the console have less than 150 kB when they are compressed', () => {
  const folder = join(root, 'dist', 'console')
  // Browsers load the fonts for other scripts only for a text that needs them.
  const isLoaded = (name: string): boolean => /\.(html|js|css|svg)$|-latin-(?!ext).*\.woff2$/.test(name)
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(isLoaded)
  const bytes = names.reduce((sum, name) => sum + gzipSync(readFileSync(join(folder, name))).length, 0)
  expect(names.some((name) => name.endsWith('.js'))).toBe(true)
  expect(bytes).toBeLessThan(150_000)
})
