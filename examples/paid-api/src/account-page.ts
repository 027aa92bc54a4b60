/** The customer's account page. The browser asks for a password, which is an API key. Replace that with your own login. */
import { Hono } from "hono";
import { basicAuth } from "hono/basic-auth";
import { html } from "hono/html";
import { type AccountRoutes, findAccountByKey } from "./accounts.js";
import { buildInvoice } from "./invoice.js";
import { limiter } from "./limiter.js";

const formatNumber = (value: number): string => value.toLocaleString("en-US");
const formatDay = (time: number): string => new Date(time).toISOString().slice(0, 10);
const formatCents = (cents: number): string => `$${(cents / 100).toFixed(2)}`;

export const accountPage = new Hono<AccountRoutes>();

accountPage.use(
  basicAuth({
    async verifyUser(_name, key, c) {
      const account = await findAccountByKey(c.env.DB, key);
      if (account !== null) c.set("account", account);
      return account !== null;
    },
  }),
);

accountPage.get("/", async (c) => {
  const account = c.get("account");
  const { id, plan, anchor } = account;
  const [quota, { breakdown: days = [] }, { lines, totalCents }] = await Promise.all([
    limiter.peek("credits", id, { plan, anchor }),
    limiter.usage("credits", id, { anchor, by: "day" }),
    buildInvoice(c.env.DB, account),
  ]);

  const { limit, remaining, used = 0, reset, unlimited, credits: bought = 0 } = quota;
  // `used` can exceed the limit, after a downgrade or a charge.
  const status = unlimited
    ? html`<p>You have used ${formatNumber(used)} credits. The ${plan} plan has no limit.</p>`
    : html`<p>You have ${formatNumber(remaining)} of ${formatNumber(limit)} credits left on the ${plan} plan, and have used ${formatNumber(used)}.</p>
<meter aria-label="Remaining credits" value="${remaining}" max="${limit}"></meter>`;
  const busiest = Math.max(1, ...days.map(({ allowed }) => allowed));
  const bars = days.map(
    ({ start, allowed }) =>
      html`<label>${formatDay(start)}: ${formatNumber(allowed)}<meter value="${allowed}" max="${busiest}"></meter></label>`,
  );
  const rows = lines.map(
    ({ description, credits, cents }) =>
      html`<tr><td>${description}</td><td>${credits === undefined ? "" : formatNumber(credits)}</td><td>${formatCents(cents)}</td></tr>`,
  );
  c.header("Cache-Control", "no-store");
  return c.html(html`<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Account ${id}</title>
<style>
  body { font-family: system-ui; max-width: 36rem; margin: 2rem auto; padding: 0 1rem }
  meter, table { width: 100% }
  th, td { text-align: right }
  tr > :first-child { text-align: left }
</style>
<h1>Account ${id}</h1>
${status}
<p>Your quota resets on ${new Date(reset).toUTCString()}.</p>
<p>Your balance of bought credits is ${formatNumber(bought)}. They are spent after your quota, and never expire.</p>
<h2>Credits by day (UTC)</h2>
${bars}
<h2>Your next invoice</h2>
<table>
  <tr><th>Item</th><th>Credits</th><th>Amount</th></tr>
  ${rows}
  <tr><th>Total</th><td></td><th>${formatCents(totalCents)}</th></tr>
</table>
<p>Requests appear in the chart and on the invoice after about 20 seconds.</p>
</html>`);
});
