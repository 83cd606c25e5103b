/** A dry run of `npm publish` that cannot publish: npm gets no credentials, and only a registry on the loopback address. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { npm } from './run.mjs'

/**
 * Fails if npm uploads anything, sends credentials, or has to correct `package.json`.
 * @param {string} copy a throwaway copy of the package, which loses the fields that a release removes
 * @param {string} home a folder without settings of npm
 */
export async function dryRun(copy, home) {
  const manifest = join(copy, 'package.json')
  const fields = JSON.parse(readFileSync(manifest, 'utf8'))
  assert(fields.publishConfig?.registry === undefined, 'remove `publishConfig.registry`: it could redirect the dry run')
  writeFileSync(manifest, JSON.stringify({ ...fields, private: undefined, workspaces: undefined }))

  /** @type {string[]} */
  const forbidden = []
  const server = createServer(({ method, url, headers }, response) => {
    if (method !== 'GET' || headers.authorization !== undefined) forbidden.push(`${method} ${url}`)
    response.writeHead(404).end('{}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const registry = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/`
  const settings = ['userconfig', 'globalconfig', 'cache'].map((name) => `--${name}=${join(home, name)}`)
  const words = ['publish', '--dry-run', '--ignore-scripts', `--registry=${registry}`, ...settings]
  const { stderr } = await npm(copy, words, { PATH: process.env.PATH, HOME: home }).finally(() => server.close())

  assert(stderr.includes(`Publishing to ${registry}`), `npm did not use the registry ${registry}:\n${stderr}`)
  assert(forbidden.length === 0, `npm sent data or credentials: ${forbidden.join(', ')}`)
  const warnings = stderr.match(/^npm warn (?!.*requires you to be logged in).*/gim)
  assert(warnings === null, warnings?.join('\n'))
}
