/** Generates the README's cost table from the measured bills in docs/concepts/cost.md. */

/** The workloads that the README shows, with its description of each. */
const DESCRIPTIONS: Readonly<Record<string, string>> = {
  "log-minute": "100 per minute, a small site's real access log",
  "log-minute-token": "The same with the dashboard",
  "flood-one-client-minute": "100 per minute, one client sends 1,000 per second",
  "month-1/s-x4": "Monthly quota, a customer sends one request per second",
  "month-1/min-x4": "Monthly quota, a customer sends one request per minute",
  "attempt-right": "[A login with two rules](docs/guides/login.md), with a right password",
  "attempt-wrong": "The same with a wrong password",
};

export function formatCostTable(costPage: string): string {
  const measured = costPage.split("\n").map((line) => line.slice(2, -2).split(" | "));
  const rows = Object.entries(DESCRIPTIONS).map(([workload, description]) => {
    const cells = measured.find((row) => row[4] === `\`${workload}\``);
    if (cells === undefined) {
      throw new Error(`docs/concepts/cost.md has no measured bill for ${workload}`);
    }
    return `| ${description} | ${cells.slice(1, 4).join(" | ")} |`;
  });
  return [
    "| Rule and traffic | Per million requests | Multiple of the plain object's cost | Requests that wait |",
    "|---|--:|--:|--:|",
    ...rows,
  ].join("\n");
}
