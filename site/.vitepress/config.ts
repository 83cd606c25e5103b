import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { defineConfig } from 'vitepress'
import { llmsTextOf, sectionsOf, sidebarOf } from '../contents.ts'
import { MARKDOWN } from '../markdown.ts'
import { collectPages, ROOT, read } from '../pages.ts'
import { SEARCH } from '../search.ts'

const { description, version } = JSON.parse(read('package.json'))
const guides = sectionsOf('docs/README.md')
const reference = sectionsOf('docs/reference/README.md')
const api = sectionsOf('docs/reference/api/README.md')
const icon = `data:image/svg+xml,${encodeURIComponent(read('console/icon.svg'))}`

function write(folder: string, files: Iterable<readonly [string, string | Buffer]>): void {
  for (const [path, content] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content)
  }
}

const pages = collectPages()
const srcDir = join(ROOT, 'site/temp')
rmSync(srcDir, { recursive: true, force: true })
write(srcDir, pages)

export default defineConfig({
  title: 'Troupe',
  description,
  srcDir,
  outDir: 'dist',
  cacheDir: 'node_modules/.cache',
  metaChunk: true,
  head: [['link', { rel: 'icon', href: icon }]],
  markdown: MARKDOWN,
  // The large chunks are the search index and the diagrams' library, which load only when a reader needs them.
  vite: { build: { chunkSizeWarningLimit: 5_000 } },
  themeConfig: {
    logo: icon,
    outline: [2, 3],
    search: { provider: 'local', options: SEARCH },
    nav: [
      { text: 'Guides', link: '/guide/', activeMatch: '^/guide/' },
      { text: 'Reference', link: '/reference/', activeMatch: '^/reference/(?!api/)' },
      { text: 'API', link: '/reference/api/', activeMatch: '^/reference/api/' },
      { text: 'Examples', link: '/examples/' },
      { text: version, link: '/project/changelog' },
    ],
    sidebar: { '/': sidebarOf(guides), '/reference/': sidebarOf(reference), '/reference/api/': sidebarOf(api) },
  },
  buildEnd({ outDir }) {
    write(outDir, [...pages, ['llms.txt', llmsTextOf(description, [...guides, ...reference, ...api])]])
  },
})
