/** Map data that the build creates from the world's outlines and the list of cities; see scripts/page.ts. */
declare module "onecount:world" {
  /** All land as one SVG path. */
  export const LAND: string;
  /** The size of the map in the units of the path. */
  export const WIDTH: number;
  export const HEIGHT: number;
  /** By IATA code: the city's name and its position on the map. */
  export const PLACES: Readonly<Record<string, readonly [city: string, x: number, y: number]>>;
}

/** Imported style sheets are bundled into a separate file. */
declare module "*.css";
