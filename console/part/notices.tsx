/** Says above each page what its figures do not tell: that they are old, and why buttons are off. */

import type { VNode } from 'preact'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import { address } from '../address.ts'
import { delays, freshAt, isLost, outages } from '../api/live.ts'
import { user } from '../api/token.ts'
import { entriesOf } from '../roster.ts'
import { silenceOf } from '../summary.ts'
import { missingGrants } from './button.tsx'
import { Time } from './text.tsx'

type Known = { readonly cluster: ClusterAnswer | undefined }

export function Notices({ cluster }: Known): VNode {
  const [outage] = entriesOf(outages)
  const [delay] = entriesOf(delays)
  const grants = entriesOf(missingGrants)
  return (
    <>
      {isLost.value && <Lost cluster={cluster} />}
      {!isLost.value && outage !== undefined && (
        <p class="failed">
          <b>Some figures are old</b> {outage}
        </p>
      )}
      {!isLost.value && delay !== undefined && <p class="delay">{delay}</p>}
      {grants.length > 0 && (
        <p class="note rights">
          Some buttons are off, because you lack the {grants.length === 1 ? 'grant' : 'grants'} {grants.join(', ')}.
        </p>
      )}
    </>
  )
}

/** The links have no token, because their hosts may be reached in a less safe way than this one. */
function Lost({ cluster }: Known): VNode {
  // The servers of the nodes do not know the users of an application.
  const others = Object.entries((user === undefined && cluster?.consoles) || {})
  return (
    <p class="failed lost">
      <b>{silenceOf(cluster)}</b>
      {freshAt.value > 0 && (
        <span>
          The figures are old: they date from <Time at={freshAt.value} />.{' '}
        </span>
      )}
      {others.length > 0 && 'Try the console of'}
      {others.map(([node, url], at) => (
        <span key={node}>
          {at === 0 ? ' ' : ' or '}
          <a href={`${url}${address.value.hash}`}>{node}</a>
        </span>
      ))}
    </p>
  )
}
