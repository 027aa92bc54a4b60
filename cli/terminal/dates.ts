/** Reads dates as people and spreadsheets write them, for imports and for logs. */

const MONTHS = "january february march april may june july august september october november december".split(
  " ",
);

/** Returns the year, the month and the day. It does not check that the date exists. */
export function splitDate(date: string): readonly (number | string)[] | "ambiguous" | undefined {
  const text = date.toLowerCase().replace(/^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? /, "");
  const yearFirst = /^(\d{4})[-/.](\d\d?)[-/.](\d\d?)$/.exec(text) ?? /^(20\d\d)(\d\d)(\d\d)$/.exec(text);
  if (yearFirst !== null) {
    return yearFirst.slice(1);
  }
  const [, first = "", separator, second = "", year] =
    /^(\d\d?|[a-z]{3,})\.?([-/. ])(\d\d?|[a-z]{3,})\.?,?[-/. ](\d{4}|\d\d)$/.exec(text) ?? [];
  if (year === undefined) {
    return undefined;
  }
  const findMonth = (name: string): number => MONTHS.findIndex((month) => month.startsWith(name)) + 1;
  if (findMonth(first) > 0) {
    return [year.padStart(4, "20"), findMonth(first), second];
  }
  if (findMonth(second) > 0) {
    return [year.padStart(4, "20"), findMonth(second), first];
  }
  // With two digits, any of the three numbers could be the year.
  if (year.length === 2) {
    return undefined;
  }
  // No country that writes dots puts the month first.
  if (separator === "." || Number(first) > 12 || Number(first) === Number(second)) {
    return [year, second, first];
  }
  if (Number(second) > 12) {
    return [year, first, second];
  }
  return "ambiguous";
}
