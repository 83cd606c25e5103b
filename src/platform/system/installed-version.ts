/** Reads the version of a package without loading it. */

import { fileURLToPath, pathToFileURL } from 'node:url'

/**
 * Returns undefined if the package's files are missing or unreadable, as beside most bundles.
 *
 * @param from the URL of the file that imports the package, by default this one
 */
export function installedVersion(name: string, from?: string): string | undefined {
  try {
    // Bundlers would try to follow these calls if the modules were imported.
    const files = process.getBuiltinModule('node:fs')
    const modules = process.getBuiltinModule('node:module')
    // `import.meta.url` is undefined when a bundler has converted this file to CommonJS.
    const importer = new URL(from ?? import.meta.url ?? pathToFileURL(__filename))
    const load = modules.createRequire(importer)
    const manifest = `${name}/package.json`
    // Not `resolve`: many packages do not export their `package.json`.
    const paths: string[] = process.versions.pnp
      ? [load('pnpapi').resolveToUnqualified(manifest, fileURLToPath(importer))]
      : (load.resolve.paths(name) ?? []).map((folder) => `${folder}/${manifest}`)
    const path = paths.find((each) => files.existsSync(each))
    const version: unknown = path && JSON.parse(files.readFileSync(path, 'utf8')).version
    return typeof version === 'string' ? version : undefined
  } catch {
    return undefined
  }
}
