/** A program that runs entities beside the one that calls them. */

import { start } from './programs.mjs'

const { troupe } = await start(JSON.parse(String(process.argv[2])))
process.on('SIGTERM', () => void troupe.close().then(() => process.exit(0)))
process.on('disconnect', () => process.exit(0))
