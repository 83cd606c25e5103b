import { memoryDriver } from '../../src/testing/memory/memory.ts'
import { conform } from './conform.ts'

conform('memory', async () => memoryDriver())
