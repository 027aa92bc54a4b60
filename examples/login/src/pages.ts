const ESCAPES: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };
const escapeHtml = (text: string): string => text.replace(/[&<>"]/g, (character) => ESCAPES[character] ?? "");

/** @param body HTML */
const renderPage = (status: number, title: string, body: string): Response =>
  new Response(
    `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${title}</title>
<style>
  body { font: 1.1rem/1.5 system-ui; max-width: 24rem; margin: 4rem auto; padding: 0 1rem }
  label, input, button { display: block; width: 100%; box-sizing: border-box; font: inherit }
  input, button { margin: 0.25rem 0 1rem; padding: 0.5rem }
</style>
<h1>${title}</h1>
${body}
`,
    { status, headers: { "Content-Type": "text/html; charset=utf-8", "Cache-Control": "no-store" } },
  );

/** @param account the account of a failed login */
export const renderForm = (account?: string): Response =>
  renderPage(
    account === undefined ? 200 : 401,
    "Log in",
    `${account === undefined ? "" : '<p role="alert">Wrong name or password.</p>'}
<form method="post" action="/login">
  <label>Name <input name="account" value="${escapeHtml(account ?? "")}" autocomplete="username" required></label>
  <label>Password <input name="password" type="password" autocomplete="current-password" required></label>
  <button>Log in</button>
</form>`,
  );

/** @param isUnderAttack whether the account has had many failed logins */
export const renderWelcome = (account: string, isUnderAttack: boolean): Response =>
  renderPage(
    200,
    `Welcome, ${escapeHtml(account)}`,
    isUnderAttack ? "<p>Somebody is guessing your password. Make sure that it is a strong one.</p>" : "",
  );

const relativeTime = new Intl.RelativeTimeFormat("en");

/** @param seconds 0 if waiting does not help, as under a permanent ban */
export function renderRejection(seconds: number): Response {
  if (seconds === 0) return renderPage(429, "Blocked", "<p>You cannot log in from here.</p>");

  const when =
    seconds < 60
      ? relativeTime.format(seconds, "second")
      : relativeTime.format(Math.ceil(seconds / 60), "minute");
  return renderPage(
    429,
    "Too many attempts",
    `<p>There were too many wrong passwords. Please <a href="/login">try again</a> ${when}.</p>`,
  );
}
