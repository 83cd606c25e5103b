/** Starts the servers of the measured systems, and a client process for each system. */

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { installClients } from './built.mjs'
import { Conversation } from './conversation.mjs'

/** If one of these does not start, the bench fails. Other systems are left out. */
export const OURS = ['troupe', 'secret', 'embedded', 'inline', 'one-node', 'on-postgres', 'three-nodes']
export const CLIENT = fileURLToPath(new URL('./client.mjs', import.meta.url))

/** @typedef {import('./site.mjs').Site} Site */
/** @typedef {import('./system.d.ts').System} System */
/** @typedef {{ system: System, client: Conversation, servers: number[] }} Measured */

/**
 * Starts the systems that are installed.
 * @param {Site} site
 * @param {string} program the client of each system
 * @param {{ systems: string[], profile?: string | undefined }} options
 * @param {string} [folder] the folder within `system/` that has their modules
 * @returns {Promise<Measured[]>}
 */
export async function startAll(site, program, options, folder = '') {
  const measured = []
  const noClients = options.systems.some(needsClients) ? installClients() : undefined
  for (const name of options.systems) {
    /** @type {System} */
    const system = await import(new URL(`../system/${folder}${name}.mjs`, import.meta.url).href)
    const missing = system.missing() ?? (needsClients(name) ? noClients : undefined)
    const started =
      missing ??
      (await startSystem(site, system, [program, folder + name], options.profile).catch((error) =>
        leftOut(site, name, error),
      ))
    if (typeof started === 'string') console.error(`${name} is left out: ${started}`)
    else measured.push(started)
  }
  return measured
}

/** @param {string} name */
function needsClients(name) {
  return ['etcd', 'nats', 'rabbitmq', 'redis', 'redis-3', 'bullmq', 'pg-boss', 'graphile'].includes(name)
}

/**
 * Returns why a system is left out that did not start; throws for Troupe.
 * @param {Site} site
 * @param {string} name
 * @param {Error} error
 */
function leftOut(site, name, error) {
  if (OURS.includes(name)) throw new Error(lastWords(site, name), { cause: error })
  return `${error.message}\n${lastWords(site, name)}`.trimEnd()
}

/**
 * @param {Site} site
 * @param {string} name
 */
function lastWords(site, name) {
  try {
    return site.lastWords(['troupe', 'secret'].includes(name) ? `${name}-n1` : `${name}-n0`)
  } catch {
    return ''
  }
}

/**
 * @param {Site} site
 * @param {System} system
 * @param {[program: string, module: string]} client the program that measures, and the module that it loads
 * @param {string | undefined} profileDirectory
 * @returns {Promise<Measured>}
 */
async function startSystem(site, system, [program, module], profileDirectory) {
  const { name } = system
  const isProfiled = profileDirectory !== undefined && ['troupe', 'before'].includes(name)
  const profiles = isProfiled ? join(profileDirectory, name) : undefined
  const others = new Set(site.pids)
  const connection = await system.serve(site, profiles)
  const servers = site.pids.filter((pid) => !others.has(pid))
  const profile = profiles === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${join(profiles, 'client')}`]
  const words = [module, JSON.stringify(connection)]
  const client = new Conversation(name, site.fork(program, words, profile, system.launcherOf?.(connection)))
  await client.heard()
  return { system, client, servers }
}
