/** Makes the pages of the site from the files of the repository, whose links are written for GitHub. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT: string = fileURLToPath(new URL('../', import.meta.url))

const HOME = 'site/home.md'
const RENAMED: Readonly<Record<string, string>> = {
  [HOME]: 'index.md',
  'docs/README.md': 'guide/index.md',
  'docs/acceptance.md': 'reference/acceptance.md',
  'README.md': 'project/readme.md',
}
/** The site serves these files as they are. */
const ASSET = /\.(png|svg|json)$/
/** Matches code too, so that nothing in it counts as a link. */
const CODE_OR_LINK = /^ *```.*?^ *```|`[^`\n]*`|\]\(([^)\s:#]+)(#[^)\s]*)?\)/gms

export function read(file: string): string {
  return readFileSync(join(ROOT, file), 'utf8').replaceAll('\r\n', '\n')
}

/** Returns the path in the site for a path in the repository. */
export function pathOf(file: string): string {
  if (ASSET.test(file)) return `files/${file}`
  if (!file.endsWith('.md')) return `source/${file.replace(/\/$/, '').replaceAll('.', '-')}.md`
  const path = file.includes('/') ? file.replace(/^docs\//, '') : `project/${file.toLowerCase()}`
  return RENAMED[file] ?? path.replace('README.md', 'index.md')
}

/** Returns the home page and all that its links lead to, by their paths in the site. A link to no file throws. */
export function collectPages(): ReadonlyMap<string, string | Buffer> {
  const files = new Set([HOME])
  const pages = new Map<string, string | Buffer>()
  for (const file of files) {
    const path = pathOf(file)
    const relink = (match: string, link?: string, anchor = ''): string => {
      if (link === undefined) return match
      const target = posix.join(posix.dirname(file), link)
      files.add(target)
      return `](./${posix.relative(posix.dirname(path), pathOf(target))}${anchor})`
    }
    pages.set(path, ASSET.test(file) ? readFileSync(join(ROOT, file)) : markdownOf(file, relink))
  }
  return pages
}

/** A folder becomes a list of its files, and a source file becomes a block of code. */
function markdownOf(file: string, relink: (match: string) => string): string {
  if (file.endsWith('.md')) return read(file).replace(CODE_OR_LINK, relink)
  if (statSync(join(ROOT, file)).isDirectory()) {
    const names = readdirSync(join(ROOT, file)).filter((name) => !/^(\.|__|node_modules$)/.test(name))
    const links = names.map((name) => `- [\`${name}\`](${posix.basename(file)}/${name})`)
    return `# \`${file}\`\n\n${links.join('\n')}\n`.replace(CODE_OR_LINK, relink)
  }
  const code = read(file).trimEnd()
  const [, language = 'text'] = /\.m?(ts|js|ya?ml|py|go|sh)$/.exec(file) ?? []
  const fence = '`````'
  return `# \`${file}\`\n\n${fence}${language}\n${code}\n${fence}\n`
}
