/** Country codes as Cloudflare reports them: ISO 3166-1 alpha-2, plus a few codes of its own. */

/** Cloudflare's codes for Tor clients and for clients whose location is unknown. */
const CLOUDFLARE_CODES = ["T1", "XX"];
/**
 * Regions that are in the Unicode data but are not ISO countries: unions, reserved codes for islands, and
 * test codes.
 */
const NON_COUNTRY_REGIONS = "AC CP CQ DG EA EU EZ IC QO TA UN XA XB ZZ".split(" ");

const names = new Intl.DisplayNames("en", { type: "region", fallback: "none" });
/** A Node build without region data knows no countries, so it cannot tell that a code is invalid. */
const hasNames = names.of("DE") !== undefined;

/** Returns the current code for a country, such as GB for UK. */
const toCurrentCode = (code: string): string => new Intl.Locale(`und-${code}`).region ?? code;

const isListed = (code: string): boolean =>
  names.of(code) !== undefined && !NON_COUNTRY_REGIONS.includes(code);

/** Whether a request can have this country code, as far as the available data shows. */
export const isCountry = (code: string): boolean =>
  !hasNames ||
  CLOUDFLARE_CODES.includes(code) ||
  (/^[A-Z]{2}$/.test(code) && toCurrentCode(code) === code && isListed(code));

/** Returns the code that the user probably intended. */
export function suggestCountry(code: string): string | undefined {
  const current = /^[A-Z]{2}$/.test(code) ? toCurrentCode(code) : code;
  return current !== code && isCountry(current) ? current : undefined;
}
