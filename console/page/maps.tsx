/** All maps. */

import type { VNode } from 'preact'
import type { MapItem } from '../../src/tool/server/schema/answer.ts'
import { List } from '../part/list.tsx'
import { Count, NameLink } from '../part/text.tsx'

export function MapsPage(): VNode {
  return (
    <List<MapItem>
      title="Maps"
      get="maps"
      nameOf={({ map }) => map}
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
        { title: 'Keys', sort: 'keys', isNumber: true, cell: ({ keys }) => <Count value={keys} /> },
      ]}
    />
  )
}
