/** The search runs in the browser. The functions in `miniSearch` get there as text, so they use no outer names. */

import type { DefaultTheme } from 'vitepress'
import { CATALOGUES } from './markdown.ts'

/** Drops the small words of a question, and the endings of the others: "retries" finds "retry". */
function processTerm(term: string): string | undefined {
  const word = term.toLowerCase().replace('postgresql', 'postgres').replace(/^ssl$/, 'tls')
  const small = /^(an?|and|are|be|can|do|does|for|how|i|if|in|is|it|my|of|on|or|should|the|to|use|what|when|why|with)$/
  if (small.test(word)) return undefined
  return word.replace(/(?<=.{3})(ies|ied|ing|ed|es|e|y|(?<!s)s)$/, '').replace(/([gnpt])\1$/, '$1')
}

export const SEARCH: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: { processTerm, tokenize: (text) => text.split(/[^\p{L}\p{N}_]+/u) },
    searchOptions: {
      fuzzy: (term) => (term.length > 6 ? 1 : 0),
      prefix: (term, at, terms) => term.length > 3 || at === terms.length - 1,
      boost: { title: 4, titles: 2, text: 1.5 },
      // Guides come first, and their openings before their sections. The tour touches each subject only briefly.
      boostDocument: (id: string, _, { titles } = {}) => {
        if (id.includes('/api/')) return 0.6
        if (!id.includes('/guide/') || id.includes('/tour.')) return 1
        return Array.isArray(titles) && titles.length === 0 ? 2.6 : 2
      },
    },
  },
  _render: (text, env, markdown) => markdown.render(searchableText(env.relativePath, text), env),
}

function searchableText(path: string, text: string): string {
  if (!/^(guide|reference|examples)\/|security/.test(path) || /^(guide|reference)\/(index|acceptance)/.test(path))
    return ''
  const sections = CATALOGUES.test(path) ? text.replace(/^\| `(\w+)` \|/gm, '\n### $1\n') : text
  // Headings that recur on many pages would only crowd the results, and code needs no colours here.
  return sections
    .replace(/^## Next steps.*/ms, '')
    .replace(/^#+ (.*Parameters|Call Signature|Returns|Throws|Examples?)$/gm, '')
    .replace(/^```mermaid.*?^```/gms, '')
    .replace(/^```\w+/gm, '```text')
}
