// Describes the members of a cluster by their zones.

/** For `aab?`, n1 and n2 are in zone a, n3 is in b, and n4 has no zone. Each member also gets the `facts`. */
export const inZones = (zones: string, facts = {}) =>
  Array.from(zones, (zone, at) => ({ name: `n${at + 1}`, ...(zone !== '?' && { zone }), ...facts }))
