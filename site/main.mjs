/**
 * Builds the site of the manual from `docs/` into `site/dist`, which any server of static files can serve.
 *
 *   npm run docs                        builds the site
 *   npm run docs -- --serve             also serves it on a free port of 127.0.0.1, and prints the address
 *   npm run docs -- --base /troupe/     builds it for a host that serves it under this path
 */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import sirv from 'sirv'
import { build } from 'vitepress'
import { readArguments } from '../scripts/usage.mjs'

const { values } = readArguments(import.meta.url, {
  serve: { type: 'boolean', default: false },
  base: { type: 'string', default: '/' },
})
const base = `/${values.base}/`.replace(/\/+/g, '/')

await build(import.meta.dirname, { base })
console.log(
  `The site is in site/dist. Read it ${values.serve ? `at ${await serve()}` : 'with `npm run docs -- --serve`'}`,
)

/** The server of VitePress always listens on all addresses. */
async function serve() {
  const files = sirv(join(import.meta.dirname, 'dist'), { dev: true })
  const server = createServer((request, response) => {
    if (request.url?.startsWith(base)) files(Object.assign(request, { url: request.url.replace(base, '/') }), response)
    else response.writeHead(404).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  return `http://127.0.0.1:${port}${base}`
}
