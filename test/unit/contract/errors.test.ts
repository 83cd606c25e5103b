import { expect, test } from 'vitest'
import { missingClient } from '../../../src/contract/errors.ts'

test('if the client package of a driver is installed but does not load, the error says why, and does not ask to install it', () => {
  const { message } = missingClient('Redis', 'ioredis@6', new Error('Dynamic require of "events" is not supported'))
  expect(message).toContain('cannot load the package ioredis@6 (Dynamic require of "events" is not supported)')
  expect(message).not.toContain('npm install')
})
