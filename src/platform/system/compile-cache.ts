import { lstatSync, mkdirSync } from 'node:fs'
import module from 'node:module'
import { join } from 'node:path'

interface CompileCache {
  enableCompileCache?(folder: string): unknown
  /** Undefined while the cache is off. */
  getCompileCacheDir?(): string | undefined
}

/** Node's cache of compiled code on the disk. Deno lacks these functions. */
export const COMPILE_CACHE: CompileCache = module as CompileCache

/**
 * Returns a folder for the cache in `parent` that only this user can write, or undefined. Node's own choice is shared by
 * all users, so one of them could plant code in it.
 */
export function privateCacheFolder(parent: string): string | undefined {
  // Windows has no such ids, and gives each user a temporary folder.
  const user = process.geteuid?.()
  const folder = join(parent, `troupe-compile-cache-${user ?? 'own'}`)
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    const found = lstatSync(folder)
    return user === undefined || (found.isDirectory() && found.uid === user && (found.mode & 0o022) === 0)
      ? folder
      : undefined
  } catch {
    // Ignore the error: the disk may be full or read-only, and the cache only saves time.
    return undefined
  }
}
