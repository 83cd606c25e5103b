/** Lets drivers find their client packages in the project in which the command runs, wherever Troupe is installed. */

import module from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { checkVersion, type Library } from '../../../platform/system/library-versions.ts'

interface Context {
  readonly parentURL?: string | undefined
}

type Resolve = (specifier: string, context: Context) => unknown

/** Node 22.15 and later have this function, and newer versions warn of `register`. */
interface WithHooks {
  readonly registerHooks?: (hooks: { resolve(specifier: string, context: Context, next: Resolve): unknown }) => void
}

/** Makes `import(name)` load the package of the working directory, if there is none beside Troupe. Checks its version. */
export function findInProject(name: Library): void {
  const parentURL = pathToFileURL(join(process.cwd(), 'package.json')).href
  const isBeside = hasPackage(import.meta.url, name)
  checkVersion(name, isBeside ? import.meta.url : parentURL)
  if (isBeside || !hasPackage(parentURL, name)) return
  const { registerHooks } = module as WithHooks
  if (registerHooks !== undefined) {
    registerHooks({
      resolve: (specifier, context, next) => next(specifier, specifier === name ? { ...context, parentURL } : context),
    })
    return
  }
  const source = `let name, parentURL
    export const initialize = (data) => void ({ name, parentURL } = data)
    export const resolve = (specifier, context, next) =>
      next(specifier, specifier === name ? { ...context, parentURL } : context)`
  module.register(`data:text/javascript,${encodeURIComponent(source)}`, { data: { name, parentURL } })
}

function hasPackage(from: string, name: string): boolean {
  try {
    module.createRequire(from).resolve(name)
    return true
  } catch {
    return false
  }
}
