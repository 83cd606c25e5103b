import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import { Keyv } from 'keyv-5'
import * as vitest from 'vitest'
import { keyvStore } from '../../../src/entry/keyv.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'

const troupe = await open({ driver: memoryDriver() })
vitest.afterAll(() => troupe.close())

// The suite is for Keyv 5. Its types refer to another vitest, and to the Keyv 6 that is installed beside it.
const given = [vitest, Keyv, () => keyvStore(troupe)] as unknown as Parameters<typeof keyvTestSuite>

// The suite gives keys a second to live, and waits in real time.
vitest.describe("the store passes Keyv's own suite", { tags: 'long' }, () => {
  keyvTestSuite(...given)
  keyvIteratorTests(...given)
})
