/**
 * Status and headers for a new response. The platform converts and checks headers that code gives it one by one, which is a tenth
 * of a request's time, but copies those of another response as they are. A blocked client that fires on gets the same head
 * each time, and so do quiet clients: the last head is kept.
 */

export type HeaderValues = Record<string, string>;

let last: { readonly status: number; readonly headers: HeaderValues; made?: Response } | undefined;

/** @param headers must not be changed afterwards */
export function headWith(status: number, headers: HeaderValues): ResponseInit {
  if (last?.status !== status || !isSame(last.headers, headers)) {
    last = { status, headers };
    return last;
  }
  // Without a body a response belongs to no request.
  last.made ??= new Response(null, last);
  return last.made;
}

function isSame(some: HeaderValues, others: HeaderValues): boolean {
  let more = 0;
  for (const _ in others) more += 1;
  for (const name in some) {
    if (some[name] !== others[name]) return false;
    more -= 1;
  }
  return more === 0;
}
