/** Sets one seed for all property tests, so that runs are repeatable. `SEED=7 npx vitest run …` uses another. */
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) });
