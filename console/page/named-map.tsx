/** Finds the kind of the map that an address names, so that a plain name shows the keys of any map. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import type { MapAnswer } from '../../src/tool/server/schema/answer/maps.ts'
import { address, changeQuery, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { MapPage } from './map.tsx'

export function NamedMapPage(): VNode {
  const opened = address.value
  const { query } = opened
  const map = query.get('map') ?? ''
  const { answer } = useLive<MapAnswer>(query.has('kind') ? undefined : `map?${queryText({ map })}`)
  const kind = answer?.kind ?? 'strong'
  useEffect(() => {
    if (kind !== 'strong') changeQuery({ kind }, opened)
  }, [opened, kind])
  return <MapPage />
}
