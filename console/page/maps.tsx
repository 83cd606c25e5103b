/** All maps. */

import type { VNode } from 'preact'
import type { MapItem } from '../../src/tool/server/schema/answer/maps.ts'
import { linkTo } from '../address.ts'
import { useEngineHas } from '../api/engine.ts'
import { ConflictCount } from '../part/conflicts.tsx'
import { List } from '../part/list.tsx'
import { Count, NameLink } from '../part/text.tsx'

export function MapsPage(): VNode {
  if (!useEngineHas()('maps.list')) return <MapByName />
  return (
    <List<MapItem>
      title="Maps"
      path="maps"
      noun="map"
      keyOf={({ map, kind }) => `${kind} ${map}`}
      none="There is no map yet."
      columns={[
        {
          title: 'Map',
          sort: 'map',
          cell: ({ map, kind }) => (
            <NameLink page="map" query={kind === 'strong' ? { map } : { map, kind }}>
              {map}
            </NameLink>
          ),
        },
        { title: 'Kind', cell: ({ kind }) => kind },
        { title: 'Feed', cell: ({ feed }) => feed && `${feed.kind} ${feed.target}` },
        { title: 'Conflicts', cell: ({ map, kind }) => kind === 'eventual' && <ConflictCount map={map} /> },
        { title: 'Keys', sort: 'keys', isNumber: true, cell: ({ keys }) => <Count value={keys} /> },
      ]}
    />
  )
}

function MapByName(): VNode {
  const show = (event: SubmitEvent): void => {
    event.preventDefault()
    const map = new FormData(event.currentTarget as HTMLFormElement).get('map')
    if (typeof map === 'string') location.assign(linkTo('map', { map }))
  }
  return (
    <>
      <form class="head" onSubmit={show}>
        <h1>Maps</h1>
        <label class="field">
          Name <input name="map" required />
        </label>
        <button type="submit">Show the map</button>
      </form>
      <p class="empty">This engine cannot list its maps.</p>
    </>
  )
}
