/** Puts each list that is spread over several lines back on one line. */
export const joinLines = (code: string): string =>
  code
    .replace(/,\n\s*([\]}])/g, (_, bracket) => (bracket === "}" ? " }" : bracket))
    .replace(/([[{,])\n\s*/g, (_, before) => (before === "[" ? before : `${before} `));
