/** An isolate that tells its hub of its counts, and of usage if there is some. */
import { Observations } from "../../../shared/accuracy/observations.ts";
import { FlushScheduler, type UsageTopic } from "../../../shared/hub/flush-scheduler.ts";
import { SpreadSampleBuffer } from "../../../shared/spread/samples.ts";
import type { Reporter } from "../../../shared/telemetry/reporter.ts";

export const lettersOf = (counts: Reporter, usage?: UsageTopic): FlushScheduler =>
  new FlushScheduler({
    counts,
    usage,
    sightings: new SpreadSampleBuffer(),
    observations: new Observations("", []),
  });
