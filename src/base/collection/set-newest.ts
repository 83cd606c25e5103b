/** Sets a key as the last one of a map. If the map then has more than `most` keys, it loses the one that was set first. */
export function setNewest<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, most: number): void {
  map.delete(key)
  if (map.set(key, value).size <= most) return
  const [oldest = key] = map.keys()
  map.delete(oldest)
}
