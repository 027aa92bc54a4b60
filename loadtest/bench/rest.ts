/** What the limiter costs where nobody is near a limit: a simulated day of many isolates, beside the release before. */

import { formatDollars, formatNumber } from "../../cli/terminal/columns.ts";
import { billFor, playRelease, playToday, type Resting } from "../replay/at-rest.ts";
import { NO_HISTORY } from "../tools/released.ts";
import { atMost, type Context, type Outcome, outcome, tabulate } from "./part.ts";

const RESTING: Resting = { isolates: 500, seconds: 86_400, every: 1 };
const HOUR = 3_600;
const WATCHED: Resting = { ...RESTING, seconds: HOUR, isWatched: true };
const MONTH_USD_MAX = 10;
const HOUR_USD_MAX = 0.1;

export async function bench({ progress }: Context): Promise<Outcome> {
  const today = playToday(RESTING);
  progress(0.5);
  const before = await playRelease(RESTING);
  const days = [{ name: "today", ...today }, ...(before ? [{ name: "the release before", ...before }] : [])];
  const table = tabulate(days, {
    "a day": ({ name }) => name,
    connections: ({ connections }) => formatNumber(connections),
    calls: ({ calls }) => formatNumber(calls),
    messages: ({ socketMessages }) => formatNumber(socketMessages),
    rows: ({ rowsWritten }) => formatNumber(rowsWritten),
    "a month": (day) => formatDollars(billFor(day, RESTING).total),
  });
  const many = `${RESTING.isolates} isolates with a request a second each`;
  const hour = billFor(playToday(WATCHED), WATCHED, HOUR).total;
  return outcome([`${many}, and their hubs`, table, before ? "" : NO_HISTORY], { today, before }, [
    atMost(`${many}: under $${MONTH_USD_MAX} a month`, billFor(today, RESTING).total, MONTH_USD_MAX),
    atMost(
      `the same while a live page is open: under ${formatDollars(HOUR_USD_MAX)} an hour`,
      hour,
      HOUR_USD_MAX,
    ),
  ]);
}
