/** Renders Markdown as GitHub does, and prepares wide tables for narrow screens. */

import { slug } from 'github-slugger'
import type { MarkdownOptions, MarkdownRenderer } from 'vitepress'

type Token = ReturnType<MarkdownRenderer['parse']>[number]

/** The pages on which each row has an anchor, so that the search for a name leads to its row. */
export const CATALOGUES = /^reference\/(errors|options|metrics|operate\/warnings)\.md$/

export const MARKDOWN: MarkdownOptions = {
  anchor: { slugify: slug },
  attrs: { disable: true },
  theme: { light: 'github-light-default', dark: 'github-dark-default' },
  linkify: false,
  config(markdown) {
    const { rules } = markdown.renderer
    const { fence } = rules
    rules.fence = (tokens, at, ...rest) => {
      const token = tokens[at]
      if (token?.info === 'mermaid') return `<Diagram source="${encodeURIComponent(token.content)}" />`
      return fence?.(tokens, at, ...rest) ?? ''
    }
    // Without `v-pre`, Vue would evaluate `{{ … }}`.
    rules.code_inline = (tokens, at) => `<code v-pre>${markdown.utils.escapeHtml(tokens[at]?.content ?? '')}</code>`
    rules.tr_open = (tokens, at, _, env) => {
      const [, name] = /^`(\w+)`$/.exec(tokens[at + 2]?.content ?? '') ?? []
      return name !== undefined && CATALOGUES.test(env.relativePath) ? `<tr id="${slug(name)}">` : '<tr>'
    }
    rules.table_open = (tokens, at, _, env) => {
      const end = tokens.findIndex(({ type }, index) => index > at && type === 'table_close')
      return `<table tabindex="0" class="${layOut(tokens.slice(at, end), env.relativePath.startsWith('guide/'))}">`
    }
  },
}

/** Labels each cell with its column, and returns the class that says on which screens the rows become cards. */
function layOut(table: readonly Token[], isGuide: boolean): string {
  const cellsOf = (type: string) =>
    table.flatMap((cell, at) => {
      if (cell.type !== type) return []
      return [{ cell, text: (table[at + 1]?.children ?? []).map(({ content }) => content).join('') }]
    })
  const [columns, cells] = [cellsOf('th_open'), cellsOf('td_open')]
  for (const [at, { cell }] of cells.entries()) cell.attrSet('data-label', columns[at % columns.length]?.text ?? '')
  const rowLength = cells.reduce((sum, { text }) => sum + text.length, 0) / (cells.length / columns.length)
  // Words do not wrap, so long ones would push the last column out of sight.
  const longestWords = columns.map((_, column) => {
    const words = cells.flatMap(({ text }, at) => (at % columns.length === column ? text.split(' ') : []))
    return Math.max(...words.map(({ length }) => length))
  })
  if (isGuide && longestWords.reduce((sum, length) => sum + length, 0) > 80) return 'cards'
  if (columns.length * rowLength > 800 && columns.length > 2) return 'cards'
  return columns.length * rowLength > 150 ? 'cards-on-phones' : ''
}
