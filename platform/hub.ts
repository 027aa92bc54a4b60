import type { Region } from "../shared/places/region.ts";
import type { Env } from "./env.ts";

/** Returns a new stub for a region's hub. */
export const getHub = (
  { REGION_HUB }: Pick<Env, "REGION_HUB">,
  region: Region,
): ReturnType<Env["REGION_HUB"]["getByName"]> => REGION_HUB.getByName(region, { locationHint: region });
