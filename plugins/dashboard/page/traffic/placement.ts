/** Places the map's badges near their cities without overlaps. Pure. */

export interface Point {
  readonly x: number;
  readonly y: number;
}

const ROUNDS = 120;
/** The fraction of the distance to its city that a badge moves back in each round. */
const PULL = 0.04;

/**
 * Moves points apart until they are `spacing` apart, as far as the map allows. The same input gives the same
 * result, so London always stays left of Paris.
 * @param size the size of the map. Points keep a distance of `margin` from its edges
 */
export function spreadPoints(
  origins: readonly Point[],
  spacing: Point,
  size: Point,
  margin: Point,
): readonly Point[] {
  const points = origins.map(({ x, y }) => ({ x, y }));
  for (let round = 0; round < ROUNDS; round += 1) {
    const isSecondHalf = round > ROUNDS / 2;
    for (const [index, point] of points.entries()) {
      for (const other of points.slice(index + 1)) {
        pushApart(point, other, spacing);
      }
      const origin = origins[index] ?? point;
      // In the second half points only move apart, because moving back could make them overlap again.
      if (!isSecondHalf) {
        point.x += PULL * (origin.x - point.x);
        point.y += PULL * (origin.y - point.y);
      }
      point.x = Math.min(size.x - margin.x, Math.max(margin.x, point.x));
      point.y = Math.min(size.y - margin.y, Math.max(margin.y, point.y));
    }
  }
  return points;
}

/** Distances are measured relative to `spacing`, because badges need more space in one direction. */
function pushApart(a: { x: number; y: number }, b: { x: number; y: number }, spacing: Point): void {
  const dx = (b.x - a.x) / spacing.x;
  const dy = (b.y - a.y) / spacing.y;
  const distance = Math.hypot(dx, dy);
  if (distance >= 1) {
    return;
  }
  const [ux, uy] = distance === 0 ? [1, 0] : [dx / distance, dy / distance];
  const half = (1 - distance) / 2;
  a.x -= half * ux * spacing.x;
  a.y -= half * uy * spacing.y;
  b.x += half * ux * spacing.x;
  b.y += half * uy * spacing.y;
}
