import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { filesBelow } from '../guide/blocks.ts'
import { root } from '../process/os-process.ts'

const decisions = readdirSync(join(root, 'docs/decisions'))
  .filter((page) => page !== 'README.md')
  .map((page) => `docs/decisions/${page}`)

test.each(['ARCHITECTURE.md', ...decisions])('every file that %s names exists', (page) => {
  const named = [...readFileSync(join(root, page), 'utf8').matchAll(/`(?<path>[a-z-]+\/[a-z/.-]+)`/g)]
  const missing = named
    .map(({ groups }) => groups?.path ?? '')
    .map((path) => path.replace(/^troupe\/(?=[a-z]+$)/, 'entry/'))
    .filter((path) => ![path, `src/${path}`, `src/${path}.ts`].some((name) => existsSync(join(root, name))))
  expect(missing).toEqual([])
})

test('every TypeScript file that a comment in src/ names exists', () => {
  const files = filesBelow('src').filter((file) => file.endsWith('.ts'))
  const missing = files.flatMap((file) => {
    const named = readFileSync(join(root, file), 'utf8').matchAll(/`(?<path>[a-z/-]+\.ts)`/g)
    const paths = Array.from(named, ({ groups }) => groups?.path ?? '')
    return paths
      .filter((path) => !files.some((other) => `/${other}`.endsWith(`/${path}`)))
      .map((path) => `${file}: ${path}`)
  })
  expect(missing).toEqual([])
})

test('no two decisions have the same number, and each title has the number of its file', () => {
  const numbers = decisions.map((page) => Number(/\/(?<number>\d{4})-/.exec(page)?.groups?.number))
  expect(numbers.filter((number, at) => numbers.indexOf(number) !== at)).toEqual([])
  const titles = decisions.map((page) => Number.parseInt(readFileSync(join(root, page), 'utf8').slice(2), 10))
  expect(titles).toEqual(numbers)
})
