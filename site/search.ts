/** The search runs in the browser. The functions in `miniSearch` get there as text, so they use no outer names. */

import type { DefaultTheme } from 'vitepress'
import { KEYWORDS } from './keywords.ts'
import { CATALOGUES } from './markdown.ts'

/** Splits a text into words. Phrases that people use for one idea become one word, and each negation becomes "not". */
function tokenize(text: string): string[] {
  return text
    .replace(/\b(\w+n['’]t|doesnt|dont|cannot|never|no longer)\b/gi, 'not')
    .replace(/\b(more than once|(multiple|several|two) times)\b/gi, 'twice')
    .replace(/\b(time[ds]?|timing)[ -]out\b/gi, 'timeout')
    .replace(/\btime[ -]zone/gi, 'timezone')
    .replace(/\bshut(s|ting)? down\b/gi, 'shutdown')
    .replace(/\b(pick(s|ed|ing)? up)\b/gi, 'processed')
    .replace(/\bone (at a time|by one|after (an|the )other)\b/gi, 'sequential')
    .split(/[^\p{L}\p{N}_]+/u)
}

/**
 * Drops the small words of a question, and the endings of the others: "retries" finds "retry". A question uses the first
 * word of a group of synonyms for all of them. The index also keeps the page's own word, which a half-typed one finds.
 */
function processTerm(term: string, field?: string): string | string[] | undefined {
  const small =
    /^(an?|about|and|another|any|are|as|at|be|been|being|but|by|can|could|do|does|for|get(s|ting)?|has|have|how|i|if|in|is|it|its|me|my|of|on|or|possible|s|should|some|many|happens?|into|like|specific|still|want|that|the|their|there|this|to|us(e|ing)|was|way|we|what|when|which|why|will|with|you|your)$/
  const synonyms = [
    'job message task',
    'worker consumer processor',
    'twice duplicate double',
    'stuck hang frozen freeze',
    'delete remove purge clean cleanup clear',
    'cancel abort terminate',
    'schedule cron recurring repeatable periodic scheduler',
    'order fifo sequential sequentially',
    'concurrency parallel concurrent concurrently simultaneously',
    'expire ttl expiry expiration',
    'renew extend extension',
    'step activity',
    'limit max maximum',
    'value payload',
    'keep kept retention retain',
    'publish pub pubsub',
    'throttle rate limiter',
    'batch bulk',
    'graceful gracefully',
    'connect connection reconnect econnrefused',
    'deterministic nondeterministic determinism nondeterminism',
    'deduplicate deduplication unique dedupe',
    'finished completed',
    'slow latency performance',
    'tls ssl',
    'postgres postgresql',
  ]
  const stemOf = (word: string) =>
    word.replace(/(?<=.{3})(ies|ied|ing|ed|es|e|y|(?<!s)s)$/, '').replace(/([glnpt])\1$/, '$1')
  const word = term.toLowerCase()
  if (small.test(word)) return undefined
  const stem = stemOf(word)
  const group = synonyms.find(
    (words) => words.includes(stem.slice(0, 3)) && words.split(' ').map(stemOf).includes(stem),
  )
  const first = stemOf(group?.split(' ')[0] ?? word)
  return field === undefined || first === stem ? first : [first, stem]
}

/** Runs only while the site is built. Each section on queues is also about jobs and workers, even if it names neither. */
function extractField(section: Record<string, string>, field: string): string | undefined {
  const [, page = '', anchor = ''] = /\/((?:guide|reference)\/.*)\.html#(.*)/.exec(section.id ?? '') ?? []
  if (field === 'keywords') return KEYWORDS[page]?.[anchor]
  if (field !== 'subject') return section[field]
  if (page.includes('/workflows/')) return 'workflow'
  return /messages\/(?!topics|from-)/.test(page) ? 'job queue worker' : undefined
}

/** VitePress also passes `fields` on, although its type omits them. */
const INDEX = { fields: ['title', 'titles', 'text', 'keywords', 'subject'], extractField, processTerm, tokenize }

export const SEARCH: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: INDEX,
    searchOptions: {
      fuzzy: (term) => (term.length > 6 ? 1 : 0),
      prefix: (term, at, terms) => term.length > 4 || at === terms.length - 1,
      bm25: { k: 0.6, b: 0.5, d: 0.2 },
      weights: { fuzzy: 0.2, prefix: 0.2 },
      // Most questions have these words, so they say little about the answer.
      boostTerm: (term) =>
        /^(job|run|queu|worker|work|troup|process|add|creat|start|call|set|after|before|from|all|one|onl|tim)$/.test(
          term,
        )
          ? 0.4
          : 1,
      boost: { title: 2.5, titles: 1.5, text: 2, keywords: 3.5, subject: 1 },
      // Guides come first, and their openings before their sections. The tour touches each subject only briefly.
      boostDocument: (id: string, _, { titles } = {}) => {
        if (/\/api\/driver|\/reference\/operate\/upgrade|\/tour\./.test(id)) return 0.4
        if (/\/api\/|\/cli\.|\/examples\//.test(id)) return 0.6
        // A question about actors, an engine, a framework or another language names it, and so finds its pages anyway.
        const weight = /\/(engines|frameworks|actors)[/.]|http-api|from-|other-lang/.test(id) ? 0.65 : 1
        if (!id.includes('/guide/')) return weight
        return weight * (Array.isArray(titles) && titles.length === 0 ? 2.4 : 1.8)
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
