/**
 * Generates an access log for measurements. Clients, paths and user agents follow Zipf's law, as on real sites: a few
 * are very frequent, and most occur once or twice.
 */
import { zipf } from "../../simulation/simulator/zipf.ts";
import { drawBelow, seededRandom } from "../../simulation/tools/random.ts";

const START = Date.parse("2026-01-12T07:27:00Z");
const PAGES = ["/", "/login", "/cart", "/search?q=", "/api/items/", "/img/", "/static/app."] as const;
const AGENTS = 400;
const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");

export interface LogPlan {
  readonly lines: number;
  readonly clients: number;
  /** The requests per second. */
  readonly perSecond: number;
  readonly seed: number;
  /** Writes Logpush's JSON lines instead of the combined format. */
  readonly json: boolean;
}

/** Yields lines with their line breaks. The same plan gives the same lines. */
export function* generateLogLines(plan: LogPlan): Generator<string> {
  const draw = createRequestSource(plan.clients, plan.seed);
  const write = plan.json ? formatJsonLine : formatCombinedLine;
  for (let line = 0; line < plan.lines; line++) {
    yield write(draw(), START + Math.floor((line * 1_000) / plan.perSecond));
  }
}

interface LoggedRequest {
  readonly client: string;
  readonly method: string;
  readonly target: string;
  readonly status: number;
  readonly agent: string;
}

/** Returns a function that draws the next request. */
function createRequestSource(clients: number, seed: number): () => LoggedRequest {
  const random = seededRandom(seed);
  const client = zipf(clients, 1, random);
  const page = zipf(20_000, 1, random);
  const agent = zipf(AGENTS, 1.2, random);
  return () => {
    const rank = client();
    const number = page();
    const kind = PAGES[number % PAGES.length] ?? "/";
    const isLogin = kind === "/login";
    return {
      client: getClientAddress(rank),
      method: isLogin ? "POST" : "GET",
      target: /[/=.]$/.test(kind) && kind !== "/" ? `${kind}${number}` : kind,
      status: isLogin ? 401 : drawBelow(random, 50) === 0 ? 404 : 200,
      agent: `Mozilla/5.0 (X11; Linux x86_64; rv:${agent()}.0) Gecko/20100101 Firefox/140.0`,
    };
  };
}

/** Every fifth client uses IPv6. 2001:db8::/32 is for examples, and 240.0.0.0/4 is reserved. */
function getClientAddress(rank: number): string {
  if (rank % 5 === 4) {
    return `2001:db8:${(rank >> 8).toString(16)}:${(rank & 0xff).toString(16)}::1`;
  }
  return `${240 + (rank >> 24)}.${(rank >> 16) & 0xff}.${(rank >> 8) & 0xff}.${rank & 0xff}`;
}

function formatCombinedLine({ client, method, target, status, agent }: LoggedRequest, at: number): string {
  const iso = new Date(at).toISOString();
  const stamp = `${iso.slice(8, 10)}/${MONTHS[Number(iso.slice(5, 7)) - 1]}/${iso.slice(0, 4)}:${iso.slice(11, 19)} +0000`;
  return `${client} - - [${stamp}] "${method} ${target} HTTP/1.1" ${status} 1234 "-" "${agent}"\n`;
}

const formatJsonLine = ({ client, method, target, status, agent }: LoggedRequest, at: number): string =>
  `${JSON.stringify({
    ClientIP: client,
    ClientRequestHost: "shop.example.com",
    ClientRequestMethod: method,
    ClientRequestURI: target,
    ClientRequestUserAgent: agent,
    EdgeColoCode: "LHR",
    EdgeEndTimestamp: new Date(at + 20).toISOString(),
    EdgeResponseBytes: 1234,
    EdgeResponseStatus: status,
    EdgeStartTimestamp: new Date(at).toISOString(),
    RayID: "9bd0000000000001",
  })}\n`;
