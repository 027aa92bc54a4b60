/** The order in which a run with a time limit checks the worlds. */

/**
 * Puts the changed worlds first. The others follow in a rotation that depends on `seed`, so that runs with different seeds reach all
 * of them.
 */
export function scheduleWorlds<World>(
  worlds: readonly World[],
  changed: readonly World[],
  seed: number,
): readonly World[] {
  const others = worlds.filter((world) => !changed.includes(world));
  const first = others.length === 0 ? 0 : seed % others.length;
  return [...changed, ...others.slice(first), ...others.slice(0, first)];
}
