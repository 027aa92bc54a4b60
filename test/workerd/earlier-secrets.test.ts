/** The secrets that a limiter knows besides its current one. */
import { env } from "cloudflare:workers";
import { afterEach, describe, expect, it, vi } from "vitest";
import type { Env } from "../../platform/env.ts";
import type { WorkingConfig } from "../../worker/engine/config/config.ts";
import { ConfigLoader } from "../../worker/engine/config/config-loader.ts";
import { type DerivedSecrets, deriveSecret } from "../../worker/engine/config/secret.ts";
import { captureLog } from "./black-box.ts";

const CURRENT = "the current secret of this test";
const PREVIOUS = "the previous secret of this test";
const PUBLIC = "onecount: no KEY_SECRET is set";
const DERIVED = env.KEY_OWNER.idFromName("onecount: the default KEY_SECRET").toString();

async function loadSecrets(secrets: object, loader = new ConfigLoader()): Promise<DerivedSecrets> {
  const config = await loader.for({ ...env, KEY_SECRET: undefined, ...secrets } as unknown as Env);
  return (config as WorkingConfig).parts.secrets;
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe("the earlier secrets", () => {
  it.each([
    [{ KEY_SECRET: "" }, { public: PUBLIC }],
    [
      { KEY_SECRET: undefined, KEY_SECRET_PREVIOUS: PREVIOUS },
      { previous: PREVIOUS, public: PUBLIC },
    ],
    [{ KEY_SECRET: CURRENT }, { derived: DERIVED, public: PUBLIC }],
    [
      { KEY_SECRET: CURRENT, KEY_SECRET_PREVIOUS: PREVIOUS },
      { previous: PREVIOUS, derived: DERIVED, public: PUBLIC },
    ],
    [
      { KEY_SECRET: CURRENT, KEY_SECRET_PREVIOUS: CURRENT },
      { derived: DERIVED, public: PUBLIC },
    ],
    [
      { KEY_SECRET: CURRENT, KEY_SECRET_PREVIOUS: DERIVED },
      { derived: DERIVED, public: PUBLIC },
    ],
    [{ KEY_SECRET: DERIVED, KEY_SECRET_PREVIOUS: "" }, { public: PUBLIC }],
  ])("are distinct, and exclude the current one (case %#)", async (secrets, expected) => {
    const { keys: current, earlier, isDerived } = await loadSecrets(secrets);

    const keys = Object.entries(expected).map(async ([kind, secret]) => ({
      kind,
      keys: await deriveSecret("keys", secret),
    }));
    expect(earlier).toEqual(await Promise.all(keys));
    expect(current).toEqual(await deriveSecret("keys", secrets.KEY_SECRET || DERIVED));
    expect(isDerived).toBe(secrets.KEY_SECRET !== CURRENT);
  });

  it("gain KEY_SECRET_PREVIOUS soon after the Secrets Store recovers, and keep it if the store fails again", async () => {
    const lines = captureLog("error");
    const get = vi.fn<() => Promise<string>>().mockRejectedValue(new Error("down"));
    const loader = new ConfigLoader();
    const load = () => loadSecrets({ KEY_SECRET: CURRENT, KEY_SECRET_PREVIOUS: { get } }, loader);
    const getNewestKind = async () => (await load()).earlier[0]?.kind;
    const start = Date.now();

    expect(await getNewestKind()).toBe("derived");
    expect(JSON.stringify(lines)).toContain("KEY_SECRET_PREVIOUS could not be read");

    get.mockResolvedValue(PREVIOUS);
    const now = vi.spyOn(Date, "now").mockReturnValue(start + 10_000);
    await expect.poll(getNewestKind).toBe("previous");

    get.mockRejectedValue(new Error("down"));
    now.mockReturnValue(start + 80_000);
    await load();
    await scheduler.wait(0);
    expect(get).toHaveBeenCalledTimes(3);
    expect(await getNewestKind()).toBe("previous");
  });
});
