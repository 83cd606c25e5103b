#!/usr/bin/env node

/** The `troupe` command. It switches on Node's compile cache, which only applies to the modules that load afterwards. */

import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { COMPILE_CACHE, privateCacheFolder } from '../../platform/system/compile-cache.ts'

const folder = COMPILE_CACHE.enableCompileCache && privateCacheFolder(tmpdir())
if (folder !== undefined) COMPILE_CACHE.enableCompileCache?.(folder)
const { main } = await (process.argv[2] === 'start' ? import('./start-only.ts') : import('./any-command.ts'))
await main(fileURLToPath(import.meta.url))
