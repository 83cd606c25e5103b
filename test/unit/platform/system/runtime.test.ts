import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../../../src/platform/open.ts'

test('`open` refuses a Node before 26, and names both versions', async () => {
  const { node } = process.versions
  onTestFinished(() => void Object.defineProperty(process.versions, 'node', { value: node }))
  Object.defineProperty(process.versions, 'node', { value: '25.9.0' })
  await expect(open()).rejects.toMatchObject({
    code: 'UNSUPPORTED',
    message: expect.stringContaining('needs Node 26 or newer, got 25.9.0'),
  })
})
