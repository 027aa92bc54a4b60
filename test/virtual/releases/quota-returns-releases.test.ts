/** The dashboard's limited clients next to version 0.12.0. */
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { MINUTE } from "../support/deployment.ts";
import { ANN, BYSTANDER, useShop } from "../support/limited-shop.ts";

const source = PREVIOUS;
const { at, advance, getSite, deployEmpty, send, exhaust, openDashboard } = useShop();

it.skipIf(source === undefined)(
  "today's objects list the clients of Workers of 0.12.0, and a rollback reads them",
  async () => {
    await deployEmpty({ source });
    await exhaust(ANN);
    await exhaust(BYSTANDER);
    await advance(MINUTE);

    await getSite().redeployObjects({ source: undefined });
    await at("ORD").code("topUp", "api", ANN, 500);
    await advance(MINUTE);
    expect((await openDashboard()).listLimited()).toEqual([BYSTANDER]);

    await getSite().redeploy({ source });
    expect((await openDashboard()).listLimited()).toEqual([BYSTANDER]);
    expect([await send(ANN), await send(BYSTANDER)]).toEqual([200, 429]);
    expect(getSite().lines.filter(({ text }) => /unreadable|fault/.test(text))).toEqual([]);
  },
);

it.skipIf(source === undefined)("objects of 0.12.0 list the clients of today's Workers", async () => {
  await getSite().redeployObjects({ source });
  await exhaust(BYSTANDER);
  await advance(5 * MINUTE);
  expect((await openDashboard()).listLimited()).toEqual([BYSTANDER]);
  expect(getSite().lines.filter(({ text }) => /unreadable|fault/.test(text))).toEqual([]);
});
