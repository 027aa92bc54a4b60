import { expect, it } from "vitest";
import { ViewLoader } from "../../../../../plugins/dashboard/page/view-loader.ts";

const DAY_SECONDS = 86_400;

function openView({ rows = 10, lagMs = 0 } = {}) {
  const view = { seconds: 0, version: 0, isFailing: false, loads: [] as number[] };
  const source = {
    async load() {
      view.loads.push(view.seconds);
      if (view.isFailing) {
        throw new Error("the hub is down");
      }
      return view.version;
    },
    countRows: () => rows,
    getVersion: () => String(view.version),
    lagMs,
  };
  const loader = new ViewLoader(
    source,
    () => 1_000 * view.seconds,
    () => {},
  );

  async function wait(seconds: number, onSecond = () => {}): Promise<void> {
    for (const end = view.seconds + seconds; view.seconds < end; view.seconds++) {
      onSecond();
      loader.poll();
      await Promise.resolve();
    }
  }
  return { view, loader, wait };
}

it("loads once while nothing changes, and at once after a change", async () => {
  const { view, loader, wait } = openView();
  await wait(3_600);
  view.version += 1;
  await wait(3_600);

  expect([view.loads, loader.data, loader.loadedAt]).toEqual([[0, 3_600], 1, 3_600_000]);
});

it.each([10, 4_000, 30_000])("keeps to its budget if %i rows change every second", async (rows) => {
  const { view, wait } = openView({ rows });
  await wait(DAY_SECONDS, () => void view.version++);

  expect(view.loads.length).toBeLessThan(1_500);
  expect(view.loads.length * rows).toBeLessThan(600_000);
  expect(view.loads.at(-1)).toBeGreaterThan(DAY_SECONDS - 2 * 3_600);
});

it("loads again when the last change has reached the data", async () => {
  const { view, wait } = openView({ lagMs: 60_000 });
  await wait(600);
  await wait(30, () => void view.version++);
  await wait(600);

  expect(view.loads).toEqual([0, 60, 660, 689]);
});

it("refreshes for the operator beyond the budget, and once more for a click during a load", async () => {
  const { view, loader, wait } = openView({ rows: 1_000_000 });
  await wait(5);
  loader.refresh();
  view.version += 1;
  loader.refresh();
  loader.refresh();
  expect(view.loads).toHaveLength(2);

  await wait(5);
  expect([view.loads.length, loader.data]).toEqual([3, 1]);
});

it("keeps its data after a failure, and retries less and less often", async () => {
  const { view, loader, wait } = openView();
  await wait(5);
  Object.assign(view, { version: 1, isFailing: true });
  await wait(3_600);
  expect([loader.data, loader.error]).toEqual([0, "the hub is down"]);
  expect(view.loads.length).toBeLessThan(20);

  view.isFailing = false;
  await wait(601);
  expect([loader.data, loader.error]).toEqual([1, undefined]);
});
