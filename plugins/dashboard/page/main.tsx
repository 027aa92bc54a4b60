/** The dashboard's entry point. `store.ts` holds the state, and the components in `ui/` show it. */
import { render } from "preact";
import { detectCluster } from "./demo/cluster.ts";
import { Store } from "./store.ts";
import "./styles/index.css";
import { App } from "./ui/app.tsx";
import { watchVisibility } from "./visibility.ts";

const TICK_MS = 1_000;
/** The API is one level above the page. In the local cluster both are at the root. */
const base = new URL("../", document.baseURI).href;
const root = document.getElementById("root") ?? document.body;

// If the file cannot be loaded, the dashboard asks for the token as it does in production.
const cluster = await detectCluster(base).catch(() => undefined);
const store: Store = new Store(base, cluster, (model) => render(<App store={store} model={model} />, root));

root.replaceChildren();
addEventListener("hashchange", () => store.readUrl());
setInterval(() => store.tick(), TICK_MS);
if (cluster === undefined) {
  watchVisibility({ onHidden: () => store.disconnect(), onVisible: () => store.connect() });
  store.renderNow();
} else {
  store.signIn(cluster.info.token);
}
