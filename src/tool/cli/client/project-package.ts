/** Lets drivers find their client packages in the project in which the command runs, wherever Troupe is installed. */

import module from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { checkVersion, type Library } from '../../../platform/system/library-versions.ts'
import { RUNTIME } from '../../../platform/system/runtime.ts'

/** Makes the drivers load the package of the working directory, if there is none beside Troupe. Checks its version. */
export function findInProject(name: Library): void {
  const parentURL = pathToFileURL(join(process.cwd(), 'package.json')).href
  const isBeside = hasPackage(import.meta.url, name)
  checkVersion(name, isBeside ? import.meta.url : parentURL)
  if (isBeside || !hasPackage(parentURL, name)) return
  // Bun has no hooks for imports.
  if (RUNTIME === 'Bun') return
  const found = { url: pathToFileURL(module.createRequire(parentURL).resolve(name)).href, shortCircuit: true }
  module.registerHooks({
    resolve: (specifier, context, next) => (specifier === name ? found : next(specifier, context)),
  })
}

function hasPackage(from: string, name: string): boolean {
  try {
    module.createRequire(from).resolve(name)
    return true
  } catch {
    return false
  }
}
