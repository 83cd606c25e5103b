/** Cuts the CommonJS code into one chunk that every program loads, and one for each folder of the rest. */

import { join, posix } from 'node:path'

/**
 * The modules that a client does not need for `open` and its maps. The first chunk ends at them. A module that the
 * first chunk uses at its top level must not be here.
 */
const LATER = [
  // `troupe` exports classes of `api/actor/process`, which must exist at once.
  /^api\/actor\/(?!process\/)|^api\/actor\/process\/(deadlock|lost-messages|program|spawn|stop)/,
  /^api\/data\/(cache\/map-cache|hot-reload|lock\/|map\/((cached|eventual|paxos)-handle|clear|dropped-fields|many|remember)|rate-limit)/,
  /^api\/entity\/(call|definition|owner|peer)\//,
  /^api\/message\/(?!activity|returned-values|retry|solitude|worker-problems)/,
  /^api\/runtime\/(absent-broker|actor-parts|backup-option|conversion\/|copy\/|due-work|engine-measures|members|moves|nodes|opening|relay\.|shards)/,
  /^api\/transaction\//,
  /^api\/workflow\/(?!call\/workflows)/,
  /^base\/(calendar\/|value\/(encoding|value-table))/,
  /^contract\/(convention\/(counter|death-notice|message|outbox|rate)|middleware\/combined|model\/eventual\/(item|page|step))/,
  /^native\/client\/(backup|lease|peer|queue|stream|topic)\//,
  /^native\/client\/(commit\/(attempt|guarded|holds)|map\/(clear|eventual-watch|feeds|marks|trim\.)|migration\/(?!migration|shards)|route\/own-node)/,
  /^platform\/(actor\/thread-peers|disk\/|engine\/|handler\/|local-node|node-start|network\/(certificate|tls)|signals|system\/library|thread\/(?!watchdog))/,
  /^telemetry\/(metric\/exposition|trace\/read-spans)/,
  /^native\/format\/command\/(lease|queue|topic)/,
  /^testing\//,
  /node_modules\/msgpackr\//,
]

/**
 * Returns the function that names the chunk of a module. It leaves the modules that only other entries import to the
 * bundler.
 *
 * @param {string} sources the folder `src`
 * @returns {import('rolldown').CodeSplittingNameFunction}
 */
export function chunkNames(sources) {
  const pathOf = (/** @type {string} */ id) => posix.relative(sources.replaceAll('\\', '/'), id.replaceAll('\\', '/'))
  /** @type {{ first: Set<string>, all: Set<string> } | undefined} */
  let reached
  return (id, graph) => {
    const reach = (/** @type {RegExp[]} */ ends) => {
      const found = new Set([join(sources, 'entry/index.ts')])
      for (const module of found)
        for (const next of graph.getModuleInfo(module)?.importedIds ?? [])
          if (!ends.some((end) => end.test(pathOf(next)))) found.add(next)
      return found
    }
    reached ??= { first: reach(LATER), all: reach([]) }
    const path = pathOf(id)
    if (!reached.all.has(id) || path === 'entry/index.ts') return null
    if (reached.first.has(id)) return 'client'
    const depth = path.startsWith('native/client/') ? 3 : 2
    return /.*node_modules\/([^/]+)/.exec(path)?.[1] ?? posix.dirname(path).split('/').slice(0, depth).join('-')
  }
}
