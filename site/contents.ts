/** Reads the indexes in `docs/`, from which the sidebars and `llms.txt` follow. */

import { posix } from 'node:path'
import type { DefaultTheme } from 'vitepress'
import { pathOf, read } from './pages.ts'

export interface Section {
  readonly title: string
  readonly entries: readonly { readonly title: string; readonly path: string; readonly summary: string }[]
}

/** An item of a list, or a row of a table, that begins with a link. */
const ENTRY = /^[-|] \[(.+?)\]\((.+?)\)(?:(?::| \|) (.+?))?(?: \|)?$/gm

export function sectionsOf(index: string): readonly Section[] {
  const [, ...sections] = read(index).split(/^## /m)
  return sections.map((text) => ({
    title: text.slice(0, text.indexOf('\n')),
    entries: Array.from(text.matchAll(ENTRY), ([, title = '', link = '', summary = '']) => ({
      title,
      path: pathOf(posix.join(posix.dirname(index), link)),
      summary,
    })),
  }))
}

export function sidebarOf(sections: readonly Section[]): DefaultTheme.SidebarItem[] {
  return sections.map(({ title, entries }, at) => ({
    text: title,
    collapsed: at > 0,
    items: entries.map((entry) => ({ text: entry.title, link: `/${entry.path.replace(/(index)?\.md$/, '')}` })),
  }))
}

/** Lists the Markdown of each page for language models, in the format of `llms.txt`. */
export function llmsTextOf(description: string, sections: readonly Section[]): string {
  const lists = sections.map(({ title, entries }) => {
    const lines = entries.map((entry) => `- [${entry.title}](${entry.path})${entry.summary && `: ${entry.summary}`}`)
    return `## ${title}\n\n${lines.join('\n')}\n`
  })
  return [`# Troupe\n\n> ${description}\n`, ...lists].join('\n')
}
