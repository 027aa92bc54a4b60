/** Operates the dashboard as a user does. */
import type { Locator, Page } from "playwright-core";
import { expect } from "vitest";

/**
 * Runs in the page, and returns whether an element has the text now. If not, it first waits briefly for one to get it,
 * because polling from the test takes far more CPU time.
 */
async function checkText(elements: readonly Element[], text: string | RegExp): Promise<boolean> {
  const hasText = ({ textContent }: Element): boolean =>
    typeof text === "string" ? textContent === text : text.test(textContent ?? "");
  if (elements.some(hasText)) {
    return true;
  }
  for (let polls = elements.length === 0 ? 4 : 10; polls > 0 && !elements.some(hasText); polls -= 1) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return false;
}

/** Waits until an element's whole text is this text, or matches this pattern. */
export async function waitForText(locator: Locator, text: string | RegExp): Promise<void> {
  const matcher = typeof text === "string" ? text : expect.stringMatching(text);
  // `expect.poll` cannot be used in hooks, or by concurrent tests without their own `expect`.
  const deadline = Date.now() + 60_000;
  for (;;) {
    if (await locator.evaluateAll(checkText, text)) {
      return;
    }
    if (Date.now() > deadline) {
      return expect(await locator.allTextContents()).toContainEqual(matcher);
    }
  }
}

export async function goTo(
  page: Page,
  view: "Overview" | "Clients" | "Bans and overrides" | "Usage" | "Demo",
): Promise<void> {
  await page.locator("nav a").filter({ hasText: view }).click();
  await page.locator("h1").getByText(view).waitFor();
  await page.locator("#panel").waitFor({ state: "detached" });
}

export const filterByRule = async (page: Page, label: string): Promise<void> =>
  void (await page.getByLabel("Filter by rule").selectOption({ label }));

export const getClientRows = (page: Page): Locator => page.locator("#clients tbody tr");
/** Rows that stay in place for the pointer after their client has left the table are not included. */
export const getLimitedRows = (page: Page): Locator =>
  page.locator("#clients tbody tr:is(.is-over, .is-banned):not(.is-gone)");
export const getCell = (row: Locator, column: string): Locator => row.locator(`[data-column="${column}"]`);
export const getFact = (page: Page, name: string): Locator => page.locator(`#panel [data-fact="${name}"]`);

/** Opens an action's form in the side panel, fills it in and submits it. */
export async function act(
  page: Page,
  action: string,
  fill?: (form: Locator) => Promise<unknown>,
): Promise<void> {
  const panel = page.locator("#panel");
  await panel.getByRole("button", { name: action, exact: true }).click();
  const form = panel.locator("form");
  await fill?.(form);
  await form.locator('[type="submit"]').click();
  await form.waitFor({ state: "detached" });
}

/** Searches until the result matches. On a busy machine an owner may not reply in time, and a user then tries again. */
export async function search(page: Page, text: string, expected: RegExp): Promise<void> {
  const deadline = Date.now() + 60_000;
  for (;;) {
    await page.fill("#find", text);
    await page.press("#find", "Enter");
    const result = page.locator("#find-answer");
    await waitForText(result, /^(?!Searching)/);
    const found = (await result.textContent()) ?? "";
    if (expected.test(found) || Date.now() > deadline) {
      return expect(found).toMatch(expected);
    }
  }
}
