import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import { Keyv } from 'keyv'
import * as vitest from 'vitest'
import { keyvStore } from '../../../src/entry/keyv.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'

const troupe = await open({ driver: memoryDriver() })
vitest.afterAll(() => troupe.close())

// The suite has the types of vitest 4.
const runner = vitest as unknown as Parameters<typeof keyvTestSuite>[0]

// The suite gives keys a second to live, and waits in real time.
vitest.describe("the store passes Keyv's own suite", { tags: 'long' }, () => {
  keyvTestSuite(runner, Keyv, () => keyvStore(troupe))
  keyvIteratorTests(runner, Keyv, () => keyvStore(troupe))
})
